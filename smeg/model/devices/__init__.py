"""Describes devices: phones and other plain WireGuard clients without a daemon. Begin with `device_list.py`."""
