"""Event loop primitives: timer, deferred results, background tasks and exception handling."""
