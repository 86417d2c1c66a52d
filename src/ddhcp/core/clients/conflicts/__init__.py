"""Detect address conflicts (RFC 5227) and duplicate client identifiers.

A *probe* asks whether any device uses an address, and its *responder* is the MAC address that answers. An ARP probe has
one of two forms. The form of RFC 5227 has the sender address 0.0.0.0; a client that is just acquiring the address takes
it for a conflict. An *ordinary* ARP request has the server's own address, and alarms no client. A probe is *idle* if no
client has caused it. An address that is found in use is *quarantined*: it is not offered for a while.
"""
