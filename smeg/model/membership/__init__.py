"""Defines the member table of a mesh (`members.py`), its hash rings (`rings.py`), and related values."""
