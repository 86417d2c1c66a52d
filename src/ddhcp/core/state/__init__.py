"""The tables that the components of a node share: blocks, leases, peers, replica sets, and the partners' lease times.

``component.py`` assembles them. The tables keep their own indexes consistent; the other packages decide when they
change.
"""
