"""Holds the Control actor (`actor.py`), which serves the control socket, and its helpers."""
