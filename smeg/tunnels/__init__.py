"""The running tunnels of one interface: whether they answer, how good they are, and the packets that this node relays."""
