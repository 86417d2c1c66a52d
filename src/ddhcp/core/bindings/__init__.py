"""The writer of the lease table: grant, merge, restore and end bindings."""
