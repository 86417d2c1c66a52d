"""Follow the recipe of docs/how-to/mesh.md: under systemd on a bridge, and in the emulator on simulated radios."""
