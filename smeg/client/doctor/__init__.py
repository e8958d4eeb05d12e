"""Turns facts about a host into the findings of `smeg-cli doctor`. `run.py` gathers the facts."""
