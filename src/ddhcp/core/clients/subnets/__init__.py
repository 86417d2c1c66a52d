"""Select a client's subnet and resolve its options and lease times."""
