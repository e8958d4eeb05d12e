"""Keeps the Python API of earlier releases working.

`import_hook.py` resolves the old names in `smeg/moved.txt`. Some of them lead to `names.py` and `lookups.py`, which
nothing else imports. `keywords.py` accepts the old names of arguments.
"""
