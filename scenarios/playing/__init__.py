"""Plays a script in either world, and checks its expectations."""
