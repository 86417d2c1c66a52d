"""The shared configuration: the DHCP settings that all nodes replicate, and that any node can edit.

An entry is one setting, subnet, class, reservation or denial (``entries``). A record is an entry's latest edit
(``records``). ``overlay`` combines the entries with the node's own settings, and ``manager`` applies the changes.
"""
