"""Turns facts about a host into the findings of `smeg-cli doctor`. `smeg/steps/doctor.py` gathers the facts."""
