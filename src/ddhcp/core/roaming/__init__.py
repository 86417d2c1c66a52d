"""Serve clients whose address belongs to another node.

A client *roams* when it moves to another node of a mesh and keeps its address. Its DISCOVER leads to a lookup of its
lease, and its REQUEST, RELEASE or DECLINE is forwarded to the owner of its address.
"""
