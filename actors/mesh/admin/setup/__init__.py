"""Answers the queries of `smeg-cli setup` about DNS records and services. Read `commands.py` first."""
