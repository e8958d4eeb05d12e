"""Implements an admin's commands and background tasks. Each of them produces signed documents.

For example, `evicting.py` handles `smeg-cli evict laptop`, and `certificate_renewal.py` runs in the background.
"""
