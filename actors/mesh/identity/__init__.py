"""Maintains this node's identity in a mesh: its certificate, WireGuard key, profile, and reports of whom it has seen.

`own_certificate.py` adopts renewed certificates, and `key_rotation.py` replaces the WireGuard key. Two machines may
hold the same keys: `reflectors.py` helps the Node actor to find a clone, and `backup_recovery.py` handles a
restored backup.
"""
