"""The findings about a server and its partners, and what they mean for devices."""
