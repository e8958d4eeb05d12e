"""Validates the keys that are declarative forms of commands: `share`, `services`, `notify`, `exitUse` and others.

An entry of `share`, `services` or `notify` is a short string, or a mapping with the options of its command. As
in `values.py`, the validators raise `ValueError`. The caller prepends the key, and appends what was expected.
"""

import re
from ipaddress import IPv4Network, IPv6Network, ip_interface
from typing import NamedTuple, cast

from smeg.commands.argument_limits import LONGEST_ALERT_DELAY, MAX_ALERT_SELECTORS, SHORTEST_ALERT_DELAY
from smeg.commands.shares import ShareRequest
from smeg.config.options import OptionError, Options, check_option_names, optional, required
from smeg.config.values import boolean, integer, label, normalised_text, one_of, seconds
from smeg.documents.profile import NodeProfile, Service
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import parse_prefix, unmapped
from smeg.model.alerts.subscription import DEFAULT_DELAY, Subscription, selector
from smeg.model.alerts.webhook import BodyFormat, WebhookUrl, webhook_url
from smeg.model.routes.exit_choice import USER_PREFIX
from smeg.model.routes.local_shares import LocalShares, read_network
from smeg.util import notation
from smeg.util.dns_labels import LABEL_RULE
from smeg.util.notation import duration_text, short_repr

ANY_EXIT = "any"
NO_EXIT = "off"
_EXIT_ALIASES = {"0": NO_EXIT, "1": ANY_EXIT, "disabled": NO_EXIT, "enabled": ANY_EXIT, "null": ""}
"""Values of `exitUse` that mean on, off or unset. Taken for an exit node's name, they would trigger the kill switch."""
_SERVICE = re.compile(r"(?P<name>[^:/ ]+) ?: ?(?P<port>[^:/ ]+)(/(?P<protocol>[a-z]+))?")
_BOOLEAN = "true or false"
_NAME = f"a name: {LABEL_RULE}"
_NETWORK = "a network such as 192.168.1.0/24"
_ALERT_DELAY = f"a duration from {duration_text(SHORTEST_ALERT_DELAY)} to {duration_text(LONGEST_ALERT_DELAY)}"


class ConfiguredShare(NamedTuple):
    network: IPv4Network | IPv6Network
    also_as: str = ""
    """The mapped subnet (1:1 NAT) under which members also reach the network. Empty for the default."""
    site: str = ""
    """The name that tells equal subnets at different locations apart. Empty for the name of this node."""
    translate: bool = True  # Whether to apply source NAT.
    both_ways: bool = False  # Whether hosts in the subnet may open connections into the mesh.

    def request(self, node_name: str) -> ShareRequest:
        """The arguments of the equivalent `share` command."""
        return {
            "network": str(self.network),
            "site": self.site or node_name,
            "translated": self.translate,
            "range": self.also_as,
            "both_ways": self.both_ways,
        }

    def options(self) -> dict[str, object]:
        """The entry as a mapping, without defaults."""
        values = {"network": str(self.network), "as": self.also_as, "site": self.site, "bothWays": self.both_ways}
        non_default = {name: value for name, value in values.items() if value}
        if not self.translate:
            non_default["translate"] = False
        return non_default


def share(value: str | None) -> ConfiguredShare:
    return _validated(ConfiguredShare(_network(value)))


def share_with_options(options: Options) -> ConfiguredShare:
    check_option_names(options, required=["network"], optional=["as", "site", "translate", "bothWays"])
    entry = ConfiguredShare(
        network=required(options, "network", _network, _NETWORK),
        also_as=optional(options, "as", lambda value: str(_network(value)), _NETWORK, default=""),
        site=optional(options, "site", label, _NAME, default=""),
        translate=optional(options, "translate", boolean, _BOOLEAN, default=True),
        both_ways=optional(options, "bothWays", boolean, _BOOLEAN, default=False),
    )
    return _validated(entry)


def _network(value: str | None) -> IPv4Network | IPv6Network:
    try:
        return read_network(normalised_text(value))
    except LocalError:
        raise ValueError(f"is {short_repr(value)}") from None


def _validated(entry: ConfiguredShare) -> ConfiguredShare:
    """Dry-run the `share` command on an empty state, so that the file and the command accept the same entries."""
    try:
        LocalShares().with_share(entry.request("node"))
    except LocalError as error:
        raise ValueError(error.problem.message) from None
    return entry


def check_distinct_networks(shares: list[ConfiguredShare]) -> None:
    networks = [each.network for each in shares]
    if duplicates := [each for each in networks if networks.count(each) > 1]:
        raise ValueError(f"has {duplicates[0]} twice")


def service(value: str | None) -> Service:
    found = _SERVICE.fullmatch(normalised_text(value).lower())
    if found is None:
        raise ValueError(f"is {short_repr(value)}")
    return service_with_options({name: text for name, text in found.groupdict().items() if text})


def service_with_options(options: Options) -> Service:
    check_option_names(options, required=["name", "port"], optional=["protocol", "text"])
    texts = options.get("text") or []
    return Service(
        required(options, "name", normalised_text, "a name such as http").lower(),
        required(options, "port", integer(1, 65535), "a whole number from 1 to 65535"),
        optional(options, "protocol", normalised_text, "tcp or udp", default="tcp").lower(),
        (texts,) if isinstance(texts, str) else tuple(texts),
    )


def check_services(services: list[Service]) -> None:
    keys = [each.name_and_protocol for each in services]
    if duplicates := [each for each in keys if keys.count(each) > 1]:
        raise ValueError(f"has {'/'.join(duplicates[0])} twice")
    # The constructor enforces the size limit of a node's profile, and raises `ValueError`.
    NodeProfile(services=tuple(sorted(services, key=lambda each: each.name_and_protocol)))


def webhook(value: str | None) -> Subscription:
    return Subscription(_webhook_url(value))


def webhook_with_options(options: Options) -> Subscription:
    check_option_names(options, required=["url"], optional=["as", "watch", "ignore", "after", "direct"])
    return Subscription(
        url=required(options, "url", _webhook_url, "the URL of a webhook"),
        format=optional(options, "as", _body_format, "text or json", default=None),
        watch=_selectors(options, "watch"),
        ignore=_selectors(options, "ignore"),
        after=optional(options, "after", _alert_delay, _ALERT_DELAY, default=DEFAULT_DELAY),
        direct=optional(options, "direct", boolean, _BOOLEAN, default=False),
    )


def _webhook_url(value: str | None) -> WebhookUrl:
    if not value:
        raise ValueError("is empty")
    return webhook_url(value)


def _body_format(value: str | None) -> BodyFormat:
    return cast(BodyFormat, one_of("text", "json")(value))


def _alert_delay(value: str | None) -> int:
    delay = seconds(SHORTEST_ALERT_DELAY, LONGEST_ALERT_DELAY)(value)
    return round(cast(float, delay))


def _selectors(options: Options, name: str) -> tuple[str, ...]:
    value = options.get(name) or []
    if isinstance(value, str) and "," in value:
        raise OptionError(name, f"{name} is a list without brackets", f"[{value[:200]}]")
    texts = [value] if isinstance(value, str) else value
    if len(texts) > MAX_ALERT_SELECTORS:
        raise OptionError(name, f"{name} has {len(texts)} values", f"at most {MAX_ALERT_SELECTORS}")
    selectors = []
    for index, text in enumerate(texts):
        try:
            selectors.append(selector(text))
        except ValueError as error:
            raise OptionError(name, f"{name} has a value that {error}", "a member or a tag", index) from None
    return tuple(dict.fromkeys(selectors))


def optional_label(value: str | None) -> str:
    return "" if _is_none(value) else label(value)


def optional_boolean(value: str | None) -> bool | None:
    return None if _is_none(value) else boolean(value)


def _is_none(value: str | None) -> bool:
    """Case is ignored, because Python templates write a missing value as `None`."""
    return value is not None and value.lower() in ("", "none")


def exit_choice(value: str | None) -> str:
    """`ANY_EXIT`, `NO_EXIT`, or the name, DNS name or id of a member. Empty means that the key is not set."""
    if value and "." in value:
        return _dns_name(value)
    text = optional_label(value)
    if text in _EXIT_ALIASES:
        return _EXIT_ALIASES[text]
    try:
        return ANY_EXIT if notation.read_boolean(text) else NO_EXIT
    except ValueError:
        return text


def _dns_name(value: str) -> str:
    """`NODE.MESH`, or `NODE.MESH.ZONE`. `Config.exit_zone_mistake` checks the zone."""
    try:
        labels = [label(each) for each in normalised_text(value).removesuffix(".").split(".")]
    except ValueError:
        raise ValueError(f"is {short_repr(value)}") from None
    if len(labels) < 2 or all(map(str.isdecimal, labels)):
        raise ValueError(f"is {short_repr(value)}, which is not like paris or paris.home.smeg")
    return ".".join(labels)


def exit_exception(value: str | None) -> str:
    """A network in its standard form, or `user:` with a name or id. Whether the user exists is not checked here."""
    text = (value or "").strip()
    if re.fullmatch(rf"{USER_PREFIX}[^\s:\x00]{{1,256}}", text) and text.isprintable():
        return text
    try:
        network = parse_prefix(text, strict=False)
    except ValueError:
        raise ValueError(f"is {short_repr(text)}") from None
    if ip_interface(text).ip != network.network_address:
        # Rounding down would let more bypass the kill switch than the user may have meant.
        raise ValueError(f"is {short_repr(text)}, which has host bits (did you mean {network}?)")
    return str(unmapped(network) if isinstance(network, IPv6Network) else network)
