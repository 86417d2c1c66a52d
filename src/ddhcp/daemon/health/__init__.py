"""Judge the health of a server and its partners, and say what the result means for devices.

A finding is a named fault or risk, such as "pool-full". ``findings.py`` defines each type of finding, and
``occurrences.py`` builds one at run time. ``status.py`` collects the findings from the other modules, and
``verdict.py`` sums them up. JSON and metrics call a finding a ``problem``.
"""
