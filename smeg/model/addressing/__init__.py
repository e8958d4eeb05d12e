"""Assigns IPv4 addresses to members, and breaks the tie between members that claim the same one."""
