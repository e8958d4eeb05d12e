"""Tests which paths work. `actors/wireguard_device/monitor.py` runs these tests, and they choose no path themselves."""
