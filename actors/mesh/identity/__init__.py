"""Maintains this node's identity in a mesh: its certificate, WireGuard key, profile, and reports of whom it has seen.

`own_certificate.py` adopts renewed certificates, and `key_rotation.py` replaces the WireGuard key. Two machines may
hold the same keys: `duplicate_identity.py` handles a clone, and `backup_recovery.py` a restored backup.
"""
