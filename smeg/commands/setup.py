"""Declares the queries behind `smeg-cli setup`, which keeps a mesh's rules, names and services in one file.

An *entry* is one DNS record, split DNS domain or service, with the arguments that its command takes.
"""

from typing import Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command
from smeg.commands.names import AddRecordRequest, AddServiceAddressRequest, ForwardDomainRequest
from smeg.commands.rules import CheckedRules, OpenConnection, Rebinding
from smeg.commands.values import CHANGE_TIMEOUT_SECONDS, Changed, InMesh, OfflineInMesh

Section = Literal["services", "records", "splitDns"]
SECTIONS: tuple[Section, ...] = ("services", "records", "splitDns")
"""In the order in which they are applied, because the others may name a service."""


class SetupEntry(TypedDict):
    section: Section
    name: str
    targets: list[str]
    """The target of a record, the one or two servers of a domain, or the providers of a service."""
    site: str
    ports: list[str]
    check: str
    failback: bool
    balance: bool


def plain_entry(section: Section, name: str, targets: list[str], site: str = "") -> SetupEntry:
    return SetupEntry(
        section=section, name=name, targets=targets, site=site, ports=[], check="", failback=False, balance=False
    )


def record_request(mesh: str, entry: SetupEntry) -> AddRecordRequest:
    target = next(iter(entry["targets"]), "")
    return AddRecordRequest(mesh=mesh, name=entry["name"], target=target, site=entry["site"] or None, replace=True)


def domain_request(mesh: str, entry: SetupEntry) -> ForwardDomainRequest:
    first, second, *_ = *entry["targets"], "", ""
    return ForwardDomainRequest(
        mesh=mesh, domain=entry["name"], target=first, second=second or None, site=entry["site"] or None, replace=True
    )


def service_request(mesh: str, entry: SetupEntry) -> AddServiceAddressRequest:
    """It has every option, because a service keeps those that are not given."""
    return AddServiceAddressRequest(
        mesh=mesh,
        name=entry["name"],
        providers=entry["targets"],
        ports=entry["ports"],
        check=entry["check"] or "tcp",
        failback=entry["failback"],
        balance=entry["balance"],
        replace=True,
    )


class SetupEntries(TypedDict):
    entries: list[SetupEntry]
    versions: dict[str, int]
    """The version vector of the entries: for each admin, the number of its latest change."""


SETUP_ENTRIES = Command(
    "setup-entries", InMesh, SetupEntries, "The DNS records, split DNS domains and services, as in a set-up file.",
    actor="mesh", requires=("members", "documents"),
)  # fmt: skip


class PlanRequest(OfflineInMesh, Rebinding):
    sections: list[Section]
    """The sections that are to have exactly these `entries`."""
    entries: list[SetupEntry]
    versions: dict[str, int]
    """The `versions` on which the entries are based."""
    rules_version: NotRequired[int | None]


class EntryChange(TypedDict):
    before: SetupEntry | None
    after: SetupEntry | None
    resolved: SetupEntry | None
    """`after`, with ids instead of the names of members."""
    overwrites: bool
    """Whether another admin has changed this entry after the `versions`."""


class EntryRemark(TypedDict):
    entry: int | None
    """The index in the request's `entries`."""
    message: str


class SetupPlan(TypedDict):
    changes: list[EntryChange]
    """In the order in which they are to be applied."""
    mistakes: list[EntryRemark]
    warnings: list[EntryRemark]
    bindings: dict[str, str]
    """The id of the member that each name in the entries means."""
    services: str
    """All services after the changes, encoded for `setup-access`."""
    rules_conflict: str
    """Why new rules that are based on `rules_version` need `replace`. Empty if they do not."""
    rules_on_trial: bool
    rules_in_force: int
    """Their version, or 0."""


SETUP_PLAN = Command(
    "setup-plan", PlanRequest, SetupPlan, "Validate entries, and list the changes that they need. Nothing is changed.",
    actor="mesh", requires=("members", "documents", "sync"), timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip


class AccessRequest(InMesh, OpenConnection, Rebinding):
    services: str
    rules: Literal["keep", "remove", "replace"]
    text: str
    """The rules for `replace`."""


class SetupAccess(TypedDict):
    check: CheckedRules
    changes_rules: bool


SETUP_ACCESS = Command(
    "setup-access", AccessRequest, SetupAccess, "Like `rules-check`, in a mesh that also has other services.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class BindRequest(InMesh):
    bindings: dict[str, str]


SETUP_BIND = Command(
    "setup-bind", BindRequest, Changed, "Remember which member each name in a set-up file means.",
    actor="mesh", effect="update", requires=("documents",),
)  # fmt: skip
