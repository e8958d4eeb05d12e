"""Suggests the smeg-cli equivalent of commands and options from Tailscale, Headscale, NetBird, Nebula and wg.

The equivalent is never run, because the input can be ambiguous: `logout` may mean disconnecting or leaving the mesh.
"""

from collections.abc import Iterator, Mapping, Sequence

SUGGESTIONS: Mapping[str, str] = {
    "--help": "help",
    "--help-all": "commands",
    "--version": "version",
    "up": "start, init, create, new, ca, service start, service enable",
    "up CODE": "join, connect, login, --login-server, --management-url",
    "up FILE": "--authkey, --auth-key, --setup-key, --setup-key-file",
    "up --name NAME": "--hostname",
    "down": "stop, disconnect, off, pause, logout, service stop, service disable, down wg0",
    "leave-mesh": "leave, logout, deregister",
    "status": "info, whoami, health, service status, exit status",
    "members": "list, ls, peers, nodes, node, machines, hosts, tags, status --peers, status --active",
    "members --wide": "status --detail",
    "ip": "address, addr",
    "show NAME": "whois, print, device show",
    "doctor": "netcheck, check, diagnose, debug",
    "why NAME": "traceroute, trace",
    "report FILE": "bugreport, debug bundle",
    "watch": "log, logs, events, service log, service logs",
    "notify add URL": "alert, alerts, webhook, webhooks, notify on",
    "notify list": "notify ls, notify status",
    "notify off": "notify remove, notify rm, notify delete",
    "web": "page, ui, gui, dashboard, --webclient",
    "invite": "token, authkey, preauthkeys, setup-key, setup-keys",
    "invite --uses 10": "invite --reusable",
    "invite --expires 1h": "invite --expiration",
    "invite --code": "code, sign, nodes register",
    "list-tokens": "tokens, token list, preauthkeys list",
    "cancel-token ID": "token cancel, token revoke, token delete, preauthkeys expire",
    "list-meshes": "meshes, switch, profile",
    "evict NODE": "remove, kick, ban, delete, rm, nodes delete, nodes expire",
    "forget NODE": "prune, tidy, cleanup",
    "grant NODE --tag TAG": "tag, nodes tag, --advertise-tags",
    "grant NODE --prefix NETWORK": "approve, nodes approve-routes",
    "revoke NODE --tag TAG": "untag",
    "rename NAME": "hostname, nodes rename, --hostname",
    "device add NAME": "phone, add-phone, qr",
    "device list": "devices, phones, device ls",
    "device remove NAME": "device delete, device rm",
    "export": "showconf",
    "share NETWORK": "advertise, subnet, share add, --advertise-routes",
    "share NETWORK --no-translate": "--snat-subnet-routes",
    "unshare NETWORK": "share remove, share stop",
    "shares": "subnets, networks, share list, share ls, nodes list-routes",
    "exit list": "exits, exit-node, exit ls",
    "exit use NODE": "exit on, --exit-node",
    "exit off": "exit stop, exit none",
    "exit offer": "exit advertise, --advertise-exit-node",
    "name list": "names, dns, name ls",
    "rules show": "acl, acls, policy, rules list, rules ls, rules get",
    "rules edit": "policy set, rules set, rules add, --shields-up, --block-inbound",
    "rules check FILE": "policy check, rules test",
    "admin list": "admins, admin ls",
    "config check": "configtest",
    "manual configuration": "set, settings, setconf",
    "reload": "syncconf",
    "upgrade --all": "update, --auto-update",
    "service allow USER": "allow",
    "service allow USER --operator": "--operator",
    "service restart": "restart",
    "service remove": "uninstall, service uninstall",
    "manual": "man, docs",
}
"""Maps a command to the inputs that may mean it: a command, a command with a subcommand or option, or a bare option of
`up` or `set`."""
EXPLANATIONS: Mapping[str, str] = {
    "Shared subnets are accepted automatically. `smeg-cli shares` lists them": "--accept-routes",
    "DNS names work after `smeg-cli up`. `smeg-cli manual dns` explains how to turn them off": (
        "--accept-dns, --disable-dns"
    ),
    "The local network stays reachable while you use an exit node": "--exit-node-allow-lan-access",
    "There is no built-in SSH server. Run sshd there, and use `ssh USER@NAME`": "ssh, --ssh, --allow-server-ssh",
    "There is no built-in file transfer. Use `scp FILE NAME:`": "file, drive",
    "There is no built-in reverse proxy or public CA. See `smeg-cli manual https`": "serve, funnel, cert",
    "Machines have owners: see `smeg-cli grant NODE --owner NAME`, and `smeg-cli manual sso`": (
        "user, users, namespaces"
    ),
    "Each node creates its own keys. `smeg-cli show` prints the public key": "genkey, pubkey, genpsk, keygen",
    "Only machines that an admin has invited can join. `smeg-cli history` lists them": "lock",
}
"""Maps an explanation to the inputs that have no equivalent, in the notation of `SUGGESTIONS`."""


def advice_for(words: Sequence[str]) -> str | None:
    """The error message for a command line that matches one of the tables above, otherwise None."""
    for key, description in _candidates(*words):
        if commands := [f"`smeg-cli {command}`" for command in _lookup(SUGGESTIONS, key)]:
            return f"No such {description}. Did you mean {' or '.join(commands)}?"
        if explanations := _lookup(EXPLANATIONS, key):
            return f"No such {description}. {explanations[0]}."
    return None


def _candidates(command: str, *rest: str) -> Iterator[tuple[str, str]]:
    """The inputs to look up, the most specific first, each with its description for the error message."""
    options = [word.partition("=")[0] for word in rest if word.startswith("--")]
    for word in (*rest[:1], *options):
        typed = f"{command} {word}".strip()
        if word in options:
            # The tables list the options of `up` and `set` without their command.
            key = word if command in ("up", "set") else typed
            yield key, f"option {word!r}"
        else:
            yield typed, f"command {typed!r}"
    yield command.strip(), f"command {command.strip()!r}"


def _lookup(table: Mapping[str, str], typed: str) -> list[str]:
    return [suggestion for suggestion, inputs in table.items() if typed in inputs.split(", ")]
