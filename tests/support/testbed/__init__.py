"""Meshes, LANs, sites and faults on top of ``ddhcp.testbed``, for tests and benchmarks.

Benchmarks import this package as ``tests.support.testbed``, so its modules import each other by relative names.
"""
