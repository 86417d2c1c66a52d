"""A network that is lived in: the features that sites use together, and a device of each kind.

``network`` defines it, ``virtual`` runs it in virtual time, and ``daemons`` runs it on real daemons.
"""
