"""The values that describe devices: phones and other machines without a daemon. `static_clients.py` lists them."""
