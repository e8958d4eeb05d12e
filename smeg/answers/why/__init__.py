"""The answer of `why DESTINATION`: the path of a packet, or the reason why it has none."""
