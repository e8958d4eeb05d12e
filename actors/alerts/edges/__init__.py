"""Posts alerts to a webhook. `client.py` speaks TLS and HTTP, and `connecting.py` chooses the route."""
