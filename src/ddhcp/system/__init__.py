"""Interfaces to the operating system that the standard library lacks: clocks, system calls and libc."""
