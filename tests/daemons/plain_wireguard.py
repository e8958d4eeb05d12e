"""A VPN that was set up by hand: one server at the usual port, and clients, all with real `wg-quick`."""

from ipaddress import IPv4Address

from scenarios.real.hosts import Host
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS

SERVER = IPv4Address("10.8.0.1")
"""The server's address in the VPN. The clients have the following addresses."""


def start_plain_wireguard(server: Host, endpoint: str, clients: list[Host], allowed: str) -> None:
    """The hosts have to be fresh, because each gets /etc/wireguard/wg0.conf. The clients send their packets for the
    network `allowed` to the server's `endpoint`."""
    need("wg-quick")
    private, public = _key_pair(server)
    of_server = f"[Interface]\nPrivateKey = {private}\nAddress = {SERVER}/24\nListenPort = 51820\n"
    for number, client in enumerate(clients, 1):
        clients_private, clients_public = _key_pair(client)
        of_server += f"[Peer]\nPublicKey = {clients_public}\nAllowedIPs = {SERVER + number}\n"
        interface = f"[Interface]\nPrivateKey = {clients_private}\nAddress = {SERVER + number}/24\n"
        _start(
            client, f"{interface}[Peer]\nPublicKey = {public}\nEndpoint = {endpoint}:51820\nAllowedIPs = {allowed}\n"
        )
    _start(server, of_server)
    server.run(["sysctl", "-qw", "net.ipv4.ip_forward=1"])


def add_allowed_ips(host: Host, network: str) -> None:
    """Route a further network to the last peer in the host's file."""
    script = f"wg-quick down wg0; echo AllowedIPs = {network} >>/etc/wireguard/wg0.conf; wg-quick up wg0"
    host.run(["sh", "-ec", script], timeout=GENEROUS)


def _key_pair(host: Host) -> tuple[str, str]:
    private = host.run(["wg", "genkey"]).stdout.strip()
    return private, host.run(["wg", "pubkey"], input=private).stdout.strip()


def _start(host: Host, file: str) -> None:
    script = "umask 077; mkdir -p /etc/wireguard; cat >/etc/wireguard/wg0.conf; wg-quick up wg0"
    done = host.run(["sh", "-ec", script], input=file, check=False, timeout=GENEROUS)
    assert done.returncode == 0, done.stderr
