"""The former place of `Echo` and `echoes`."""

from smeg.edges.system.pings import Echo, echoes

__all__ = ["Echo", "echoes"]
