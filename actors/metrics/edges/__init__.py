"""Holds the non-blocking HTTP server of the Metrics actor (`server.py`)."""
