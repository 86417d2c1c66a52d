"""Match a client to its classes and its reservation."""
