"""The Control actor (`actor.py`), which serves the control socket, and its parts."""
