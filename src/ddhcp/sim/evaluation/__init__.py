"""The measurements, tables and plots of docs/development/evaluation.md."""
