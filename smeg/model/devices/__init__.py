"""Describes devices: phones and other plain WireGuard clients without a daemon. Begin with `static_clients.py`."""
