"""Local networks beside the underlay, such as that of an office."""

from ipaddress import ip_interface

from scenarios.real.hosts import Host, World


def plug(world: World, host: Host, address: str, lan: str = "office") -> None:
    """Connect a host to the switch of a local network. `address` has the length of the network."""
    port = f"{lan}{host.number}"
    host.run(["ip", "link", "add", "lan", "type", "veth", "peer", "name", port, "netns", "1"])
    host.run(["ip", "link", "set", "lan", "up"])
    nodad = ["nodad"] if ip_interface(address).version == 6 else []
    host.run(["ip", "address", "add", address, "dev", "lan", *nodad])
    world.run(["ip", "link", "add", lan, "type", "bridge", "stp_state", "0", "forward_delay", "0"])
    for argv in (("set", lan, "up"), ("set", port, "master", lan, "up")):
        world.run(["ip", "link", *argv]).check_returncode()
