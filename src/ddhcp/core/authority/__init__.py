"""This node's standing, its partners' states, and what follows from both for each address block."""
