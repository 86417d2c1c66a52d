"""Run the hook command on events. docs/reference/hooks.md specifies the interface."""
