"""Judge the health of a server and its partners, and say what the result means for devices.

A finding is a named fault or risk, such as "pool-full". ``findings.py`` defines each one, and an occurrence at run time
is a ``Finding``. ``status.py`` collects the problems from the other modules.
"""
