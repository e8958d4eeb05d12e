"""Membership of a mesh: its signed documents, the members that follow from them, and the gossip that spreads them."""
