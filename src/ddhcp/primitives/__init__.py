"""Pure helpers without knowledge of DHCP: digests, a histogram, and pickling in the compiled build."""
