"""Run nodes under the emulated kernel of ``tools/vm``, which has batman-adv, VLANs, bonds and WireGuard."""
