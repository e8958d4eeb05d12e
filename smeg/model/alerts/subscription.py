"""Describes what a sender was asked to report, and what it remembers across restarts."""

from collections.abc import Mapping

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.model.alerts.webhook import BodyFormat, WebhookUrl
from smeg.util.dns_labels import is_label, label_or_text

DEFAULT_DELAY = 180
"""In seconds. It lets most reboots pass."""
TAG_PREFIX = "tag:"


class Subscription(Struct, frozen=True):
    """The settings of `notify add`, or of the key `notify`. A *selector* is a member's name or id, or `tag:NAME`."""

    url: WebhookUrl
    format: BodyFormat | None = None
    """None leaves the choice to `formats.py`. `notify add` stores the format in which its test was accepted."""
    watch: tuple[str, ...] = ()
    """Selectors. Without any, all permanent members are watched."""
    ignore: tuple[str, ...] = ()
    after: int = DEFAULT_DELAY
    direct: bool = False
    """Whether alerts bypass the kill switch."""
    is_format_detected: bool = False
    """Whether `format` is the result of the test, and not the user's choice."""

    @property
    def has_automatic_format(self) -> bool:
        return self.format is None or self.is_format_detected

    @property
    def names(self) -> list[str]:
        """The selectors that are not tags."""
        return [each for each in (*self.watch, *self.ignore) if not each.startswith(TAG_PREFIX)]


class Outage(Struct, frozen=True):
    """When the sender first missed a member or a service, and when that was back for good. In Unix time."""

    began: int
    ended: int | None = None


class SavedAlerts(Struct, frozen=True):
    """The contents of a mesh's `notify.json`."""

    added: Subscription | None = None
    """From `notify add`. The configuration takes precedence."""
    bindings: Mapping[str, NodeKey] = {}
    """The member that each name meant when it was first resolved."""
    reported: frozenset[NodeKey] = frozenset()
    """The members that were reported as offline, and not yet as back."""
    reported_to: str = ""
    """A hash of the URL that knows of `reported` and `reported_services`."""
    reported_services: frozenset[str] = frozenset()
    """The names of the services that were reported to have no provider, and not yet as back."""
    owed: Mapping[NodeKey | str, Outage] = {}
    """The latest outage of each member or service that became due, until a webhook takes it."""


def selector(text: str) -> str:
    """Normalise a selector. Raises `ValueError`, which does not quote the text: it may be a misplaced URL."""
    prefix = TAG_PREFIX if text.lower().startswith(TAG_PREFIX) else ""
    name = label_or_text(text[len(prefix) :].lower())
    if not is_label(name):
        raise ValueError("is not a name, an id or tag:NAME")
    return prefix + name
