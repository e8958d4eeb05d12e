"""Turns facts about a host into the findings of `smeg-cli doctor`. `smeg/client/doctor/run.py` gathers the facts."""
