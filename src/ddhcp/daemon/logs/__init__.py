"""Structured logging to the console, files, syslog, the journal and an in-memory ring buffer."""
