"""The lease history: recording it, copying it from partners, and querying it."""
