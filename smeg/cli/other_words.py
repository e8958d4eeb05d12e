"""Words that people try, often from Tailscale, and the commands that they probably mean.

A command is only suggested, and never run: `logout` may mean a pause, or leaving the mesh for good.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

TRIED: Mapping[str, str] = {
    "--help": "help",
    "--help-all": "commands",
    "--version": "version",
    "up": "start, init, create, new, service start, service enable",
    "up CODE": "join, connect, login, up --login-server",
    "up FILE": "up --authkey, up --auth-key",
    "up --name NAME": "up --hostname",
    "down": "stop, disconnect, off, pause, logout, service stop, service disable",
    "leave-mesh": "leave, logout",
    "status": "info, whoami, health, service status, exit status",
    "members": "list, ls, peers, nodes, machines, hosts, tags",
    "ip": "address, addr",
    "show NAME": "whois, device show",
    "doctor": "netcheck, check, diagnose",
    "why NAME": "traceroute, trace",
    "report FILE": "bugreport",
    "watch": "log, logs, events, service log, service logs",
    "web": "page, ui, gui, dashboard",
    "invite": "token, authkey",
    "invite --code": "code",
    "list-tokens": "tokens, token list",
    "list-meshes": "meshes, switch",
    "evict": "remove, kick, ban, delete, rm",
    "forget": "prune, tidy, cleanup",
    "grant NODE --tag TAG": "tag, up --advertise-tags, set --advertise-tags",
    "revoke NODE --tag TAG": "untag",
    "rename NAME": "hostname, set --hostname",
    "device add NAME": "phone, add-phone, qr",
    "device list": "devices, phones, device ls",
    "device remove NAME": "device delete, device rm",
    "share NETWORK": "advertise, subnet, share add, up --advertise-routes, set --advertise-routes",
    "unshare NETWORK": "share remove, share stop",
    "shares": "subnets, share list, share ls",
    "exit list": "exits, exit-node, exit ls",
    "exit use NODE": "exit on, up --exit-node, set --exit-node",
    "exit off": "exit stop, exit none",
    "exit offer": "exit advertise, up --advertise-exit-node, set --advertise-exit-node",
    "name list": "names, dns, name ls",
    "rules show": "acl, acls, policy, rules list, rules ls",
    "admin list": "admins, admin ls",
    "config": "set, settings",
    "upgrade --all": "update",
    "service allow USER": "allow, up --operator, set --operator",
    "service restart": "restart",
    "service remove": "uninstall, service uninstall",
    "manual": "man, docs",
}
"""For each command, the words that may mean it: one word, or a word with the next word or with an option."""


def meant_by(words: Sequence[str]) -> tuple[str, list[str]] | None:
    """The part of a command line that is in `TRIED`, and the commands that it may mean."""
    first, *rest = words
    options = (word.partition("=")[0] for word in rest if word.startswith("--"))
    for typed in (*(f"{first} {second}" for second in (*rest[:1], *options)), first):
        if commands := [command for command, tried in TRIED.items() if typed in tried.split(", ")]:
            return typed, commands
    return None
