"""Keeps a mesh's *set-up*, its access rules, DNS records, split DNS and services, in one YAML file.

`reading.py` parses the file, and `writing.py` prints it. `preview.py` has the daemon check it and predict its effect,
and `applying.py` makes the changes with the commands behind `smeg-cli name` and `rules`.
"""
