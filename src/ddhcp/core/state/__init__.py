"""The tables that the components of a node share."""
