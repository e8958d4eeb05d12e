"""Makes one attempt of a service address's health check (`service_probe.py`)."""
