"""Authenticate and decode the messages of peers, and pass them to the components."""
