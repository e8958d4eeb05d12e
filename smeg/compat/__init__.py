"""Keeps the Python API of earlier releases working.

`import_hook.py` resolves the old names in `smeg/moved.txt`. `keywords.py` accepts the old names of arguments. The
other modules have thin wrappers for what the product no longer needs, and only old names lead to them.
"""
