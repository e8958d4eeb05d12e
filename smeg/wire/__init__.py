"""Defines what nodes send to each other: gossip payloads, heartbeats and WireGuard's headers."""
