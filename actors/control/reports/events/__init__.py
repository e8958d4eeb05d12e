"""Derives the event stream of `smeg-cli watch` from state changes, and formats the audit log of user commands."""
