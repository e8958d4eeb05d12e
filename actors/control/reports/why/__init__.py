"""Traces the path of a packet for `smeg-cli why DESTINATION`, or explains why it has none."""
