"""Waits until DNS names of a mesh resolve on this host, and explains those that do not. Used by `up`, `add` and `name`.

A member has an FQDN such as `web.home.smeg` and, unless that is ambiguous, the single-label ("short") name `web`.
`long_names` in `status` lists the FQDNs that get no short name.
"""

import time
from collections.abc import Collection, Mapping
from contextlib import suppress

from smeg.cli.settings import DaemonClient
from smeg.client.configuring import load_config
from smeg.client.polling import poll_for
from smeg.commands.members import MEMBERS
from smeg.commands.names import LIST_NAMES, NameList
from smeg.commands.node import STATUS, Status
from smeg.config.configuration import Config
from smeg.dns.zone_meshes import SHORT_LABEL
from smeg.edges.dns.host_resolver import HOSTS_FILE, is_system_resolver
from smeg.edges.underlay.remote_hosts import resolve
from smeg.errors import LocalError, SmegError
from smeg.problems.names import NAMES_NEED_DNS, NAMES_NOT_FOUND, NOTE_CODES, RESOLVED_FALLBACK
from smeg.util.notation import first_few
from smeg.util.replacing import replace

_FQDN_TIMEOUT = 5.0  # In seconds, like all timeouts here.
_SHORT_NAMES_TIMEOUT = 20.0
"""Before it adds a short name, the daemon looks it up in the host's resolver, which may take 10 s to time out."""
_CHECK_TIMEOUT = 3.0
_LOOKUP_TIMEOUT = 1.0
_RECORD_TIMEOUT = 5.0


def await_names(daemon: DaemonClient, members: Collection[str], mesh: str) -> list[str]:
    """Wait until this host resolves the names of these members, if smeg-node is configured to provide them. Returns
    hints about the short names that do not resolve to their members."""
    config = load_config(None)
    if not config.hosts_file and not _uses_systemd_resolved(config):
        return []

    fqdns = {name: f"{name}.{mesh}.{config.dns_zone}" for name in members}
    fqdn_deadline = time.monotonic() + _FQDN_TIMEOUT
    for _ in poll_for(_SHORT_NAMES_TIMEOUT):
        status = daemon.ask(STATUS({}))
        fqdn_only = status["long_names"]
        # A member with the name of this host gets no short name.
        short_names = {name for name in members if fqdns[name] not in fqdn_only and name != status["name"]}
        if _has_note(status, RESOLVED_FALLBACK.code):
            # The daemon cannot use systemd-resolved, and writes the hosts file instead.
            config = replace(config, hosts_file=config.hosts_file or HOSTS_FILE)

        missing_fqdns, missing_short = _missing_names(config, fqdns.values(), short_names)
        all_resolve = not missing_fqdns and not missing_short
        fqdns_timed_out = bool(missing_fqdns) and time.monotonic() >= fqdn_deadline
        if all_resolve or fqdns_timed_out:
            break

    pending = {name: fqdns[name] for name in missing_short if fqdns[name] not in missing_fqdns}
    return _hints(status, pending)


def _has_note(status: Status, code: str) -> bool:
    return any(note["code"] == code for note in status["notes"])


def _hints(status: Status, pending: Mapping[str, str]) -> list[str]:
    """`pending` maps the short names that do not resolve yet to their FQDNs, which do."""
    relevant_codes = (*NOTE_CODES, RESOLVED_FALLBACK.code)
    hints = [f"{note['message']}: {note['hint']}" for note in status["notes"] if note["code"] in relevant_codes]
    if pending:
        hints.append(f"there is no short name for {first_few(pending)} yet: use {first_few(pending.values())}")
    return hints


def await_own_name(daemon: DaemonClient, mesh: str) -> None:
    """Wait until the daemon has checked that this host resolves the names of a mesh, if it is configured to."""
    config = load_config(None)
    if config.hosts_file == HOSTS_FILE or _uses_systemd_resolved(config):
        for _ in poll_for(_CHECK_TIMEOUT):
            status = daemon.ask(STATUS({"mesh": mesh}))
            has_failed = _has_note(status, NAMES_NOT_FOUND.code)
            if has_failed or any("dns_name" in row for row in status["meshes"]):
                break


def dns_names(daemon: DaemonClient, mesh: str) -> dict[str, str]:
    """The DNS names that this host resolves, by the addresses of their members. Empty if the daemon does not answer."""
    with suppress(SmegError):
        rows = daemon.ask(MEMBERS({"mesh": mesh}))["members"]
        return {row["address"]: row["dns_name"] for row in rows if "dns_name" in row}
    return {}


def _uses_systemd_resolved(config: Config) -> bool:
    return bool(config.dns_address and config.dns_resolved and is_system_resolver())


def await_record(daemon: DaemonClient, mesh: str, name: str) -> list[str]:
    """Wait until the daemon has checked whether this host resolves the DNS record `name`. Returns warnings, and never
    raises, because the record has been added either way."""
    try:
        for _ in poll_for(_RECORD_TIMEOUT):
            records = daemon.ask(LIST_NAMES({"mesh": mesh}))
            state = next((row["state"] for row in records["names"] if row["name"] == name), "unchecked")
            # An `active` record resolves. It is `undecided` while the daemon checks whether its short name is free.
            is_short_name_pending = state == "active" and name in records["undecided"]
            if state != "unchecked" and not is_short_name_pending:
                break
        if state == "active" and name in daemon.ask(STATUS({}))["long_names"]:
            return [f"use {name} on this host; `smeg-cli status` says why the short name does not resolve to it"]
    except SmegError as error:
        return [f"cannot check whether this host resolves {name}: {error.problem.message}"]

    if state == "unchecked":
        return [f"it is not known yet whether this host resolves {name}; check with `smeg-cli name list`"]
    if is_short_name_pending:
        return [f"there is no short name for {name} yet"]
    code = {"needs-dns": NAMES_NEED_DNS.code, "not-found": NAMES_NOT_FOUND.code}.get(state)
    return [f"{note['message']}; {note['hint']}" for note in records["notes"] if note["code"] == code]


def await_record_checks(daemon: DaemonClient, mesh: str) -> NameList:
    """The DNS records, once the daemon has checked which of them this host resolves, or after a timeout."""
    for _ in poll_for(_RECORD_TIMEOUT):
        records = daemon.ask(LIST_NAMES({"mesh": mesh}))
        if all(row["state"] != "unchecked" for row in records["names"]):
            break
    return records


def _missing_names(config: Config, fqdns: Collection[str], short: Collection[str]) -> tuple[set[str], set[str]]:
    """The FQDNs and the short names that smeg-node does not provide yet, by DNS or in the hosts file."""
    if not config.hosts_file:  # The daemon serves the short names under a search domain, `_short.smeg` by default.
        missing_short = {name for name in short if not _resolves(f"{name}.{SHORT_LABEL}.{config.dns_zone}")}
        missing_fqdns = {name for name in fqdns if not _resolves(name)}
        return missing_fqdns, missing_short

    words: set[str] = set()
    with suppress(FileNotFoundError), open(config.hosts_file, errors="replace") as file:
        for line in file:
            if any(name in line for name in fqdns):
                words.update(line.split())
    return set(fqdns) - words, set(short) - words


def _resolves(name: str) -> bool:
    with suppress(LocalError):
        return bool(resolve(name, port=1, timeout=_LOOKUP_TIMEOUT))
    return False
