"""Tell the operator when a finding (a fault that the status reports) begins or ends, and of new devices.

``episodes`` detects the changes, ``outbox`` queues them for each URL, ``delivery`` sends them with Apprise, and
``service`` drives these parts and calls the hook. See docs/how-to/alerts.md.
"""
