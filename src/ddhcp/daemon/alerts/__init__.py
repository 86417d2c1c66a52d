"""Tell the operator of findings that begin or end, by the hook and by messages. See docs/how-to/alerts.md."""
