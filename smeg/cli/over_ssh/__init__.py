"""Implements `smeg-cli add` and `upgrade`, which install smegmesh on other machines over ssh."""
