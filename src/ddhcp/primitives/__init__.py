"""Small helpers without I/O: typed identifiers, digests, a histogram, and aids for the compiled build."""
