"""The measurements, tables and plots of docs/evaluation.md."""
