"""Exports the Python API for the control socket (`docs/reference/api.md`)."""

from smeg.edges.serving.control_client import call

__all__ = ["call"]
