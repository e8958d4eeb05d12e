"""Finds scripts that fail, and shrinks them."""
