"""Shows why a mesh has two peers: two clients talk through a relay, which loses power during a ping.

Each host is a set of namespaces (`scenarios.real.hosts`), and is set up with `up`, like a real machine. The clients are
on isolated ports of the switch, which needs no firewall. Such a port reaches only those that are not isolated.
"""

import re
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from scenarios.demo.running_ping import RunningPing
from scenarios.demo.transcript import (
    Failed,
    ask,
    failing_as_step,
    heading,
    members,
    offer_shell,
    print_log,
    say,
    sees,
    show,
    show_and_run,
    show_at_terminal,
    succeeds,
    wait,
    wait_silently,
)
from scenarios.real.hosts import Host, World
from scenarios.real.private_folders import private_folders_script

WIREGUARD = {"kernel": "the kernel's WireGuard", "userspace": "wireguard-go"}
_PEERS = ("paris", "oslo")
_CLIENTS = ("laptop", "nas")
_JOIN_CODE = re.compile(r"\d+-[a-z-]+@[\d.]+")
_REPLIES = 3
"""So many replies are shown before and after the failure."""

# With a private address, `up` would warn that the mesh works only in this network. The real machine's resolver is out
# of reach. The link lets `print_log` find the log.
_HOST_SETUP = """
ip address flush dev eth0 scope global
ip address add "203.0.113.$1/24" dev eth0
rm -f /etc/resolv.conf /etc/nsswitch.conf
touch /etc/resolv.conf
echo 'hosts: files' >/etc/nsswitch.conf
ln -s ../fresh/var/log/smeg-node.log smeg-node.log
"""


def demonstrate(world: World) -> None:
    """Raises `Failed`, and `LocalError` if the hosts cannot be made."""
    started = time.monotonic()
    say(f"Four hosts run on this computer, with real tunnels ({WIREGUARD[world.wireguard()]}).")
    say("paris and oslo are servers. laptop and nas reach them, but not each other.")
    hosts = [world.host(name) for name in (*_PEERS, *_CLIENTS)]
    paris, oslo, laptop, nas = hosts
    try:
        with ThreadPoolExecutor() as pool:
            list(pool.map(partial(_set_up, world), hosts))
        _form_mesh(paris, oslo, [laptop, nas])
        failed = _cut_relay_during_ping(world, laptop, nas)
        _bring_back(world, failed, laptop)
    except Failed as failure:
        # Print the log now, because it is deleted with the world.
        print_log(failure.host)
        raise
    say(f"\nThat took {time.monotonic() - started:.0f} seconds.")
    offer_shell(laptop)


def _set_up(world: World, host: Host) -> None:
    with failing_as_step(host, "sh"):
        host.run(["sh", "-ec", private_folders_script() + _HOST_SETUP, "sh", str(host.number)])
    if host.name in _CLIENTS:
        _set_port(world, host, "type bridge_slave isolated on")


def _set_port(world: World, host: Host, settings: str) -> None:
    """Change the port of the switch that leads to this host."""
    argv = ["ip", "link", "set", host.link, *settings.split()]
    with failing_as_step(host, " ".join(argv)):
        world.run(argv).check_returncode()


def _form_mesh(founder: Host, second_peer: Host, clients: Sequence[Host]) -> None:
    heading("One command on each machine")
    welcome = show_at_terminal(founder, ["smeg-cli", "up"])
    _print_first_sentence(welcome)
    _join(second_peer, _code_in(founder, welcome))
    for client in clients:
        invitation = show_and_run(founder, ["smeg-cli", "invite", "--code"])
        code = _code_in(founder, invitation)
        say(code)
        _join(client, code, "--role", "client")


def _code_in(host: Host, output: str) -> str:
    found = _JOIN_CODE.search(output)
    if found is None:
        raise Failed(host, f"this has no join code:\n{output}")
    return found[0]


def _join(host: Host, code: str, *options: str) -> None:
    _print_first_sentence(show_at_terminal(host, ["smeg-cli", "up", code, *options]))


def _print_first_sentence(output: str) -> None:
    sentence, end, _ = output.partition(".\n")
    print(sentence + end, end="", flush=True)


def _cut_relay_during_ping(world: World, laptop: Host, nas: Host) -> Host:
    """Returns the peer that has lost power."""
    name = f"{nas.name}.home.smeg"
    wait_silently(laptop, f"{name} answers", partial(succeeds, laptop, ["ping", "-c1", "-W1", name]))
    heading("A peer relays between the two clients")
    relay = world.hosts[_wait_for_relay(laptop, nas, set(_PEERS))]
    _show_why(laptop, nas)

    with RunningPing(laptop, name) as ping:
        show(laptop, ping.command)
        _wait_for_replies(laptop, ping)
        # The link goes first, because closing sockets would tell the others at once.
        _set_port(world, relay, "nomaster")
        relay.kill_processes()
        before = len(ping.replies)
        print(*ping.lines(before - _REPLIES, before), sep="\n")
        heading(f"{relay.name} loses power")
        _wait_for_relay(laptop, nas, set(_PEERS) - {relay.name})
        _wait_for_replies(laptop, ping)
    gap, resumed = ping.longest_gap(since=before)
    print(*ping.lines(resumed, resumed + _REPLIES), sep="\n")

    heading(f"The ping has recovered by itself after {gap:.1f} s")
    wait_silently(laptop, f"{relay.name} is offline", partial(sees, laptop, relay, "pruned"))
    print(show_at_terminal(laptop, ["smeg-cli", "members"]), end="")
    _show_why(laptop, nas)
    return relay


def _wait_for_replies(host: Host, ping: RunningPing) -> None:
    enough = len(ping.replies) + _REPLIES
    wait_silently(host, "the ping gets replies", lambda: len(ping.replies) >= enough)


def _wait_for_relay(host: Host, other: Host, peers: set[str]) -> str:
    """Wait until `why` names one of these peers as the relay, and return that name."""
    relay = ""

    def is_relayed() -> bool:
        nonlocal relay
        relay = ask(host, "why", other.name).get("relay", "")
        return relay in peers

    wait_silently(host, f"{' or '.join(sorted(peers))} relays", is_relayed)
    return relay


def _show_why(host: Host, other: Host) -> None:
    route, _, _details = show_at_terminal(host, ["smeg-cli", "why", other.name]).partition("\n\n")
    print(route, flush=True)


def _bring_back(world: World, peer: Host, observer: Host) -> None:
    heading(f"{peer.name} comes back")
    _set_port(world, peer, "master underlay")
    _print_first_sentence(show_at_terminal(peer, ["smeg-cli", "up", "--no-invite"]))
    all_online = dict.fromkeys(world.hosts, "alive")
    wait(observer, f"{observer.name} sees all four online", lambda: members(observer, "state") == all_online)
