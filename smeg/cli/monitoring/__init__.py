"""Implements the read-only commands that show the state of the daemon, its members and its events."""
