"""Text for operators that all commands share: durations, error messages and progress."""
