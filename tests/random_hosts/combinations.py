"""The things that a host can combine. The first value of each is that of a plain member."""

from dataclasses import dataclass, fields
from random import Random
from typing import Literal, get_args, get_type_hints

Switch = Literal["", "yes"]


@dataclass(frozen=True)
class Combination:
    offers_exit: Switch = ""
    """The laptop then uses the host as its exit."""
    uses_exit: Literal["", "yes", "local-names", "gone"] = ""
    """The exit is `far`. With `gone`, that has stopped being one."""
    share: Literal["", "translated", "untranslated"] = ""
    """The host shares its LAN, in both families."""
    both_ways: Switch = ""
    office: Literal["translated", "untranslated"] = "translated"
    """`far` always shares the office."""
    office_both_ways: Switch = ""
    container: Switch = ""
    """It has a published port, and its engine has turned forwarding on."""
    hotspot: Switch = ""
    """The host's owner has made it the router of its LAN, with NAT."""
    private_uplink: Switch = ""
    """The link to the host's gateway also has a private IPv4 network."""
    phone: Literal["", "yes", "device"] = ""
    """`yes` is a file from `export --static`. A `device` has `--exit` if the host offers or uses an exit."""
    second_mesh: Literal["", "member", "bridge"] = ""
    replaced_key: Switch = ""
    """The former key still counts."""
    rules: Literal["", "outwards", "inwards", "mixed"] = ""
    firewall: Literal["", "iptables", "inet"] = ""
    rp_filter: Literal["0", "1", "2"] = "0"
    vpn: Literal["", "before", "after"] = ""
    """Another VPN takes all traffic, and starts before or after the daemon. Such a host cannot use an exit."""
    narrow_link: Switch = ""
    """The host's uplink drops the full-size packets of its tunnels."""
    except_networks: Literal["", "ipv4", "ipv6", "wide"] = ""
    """They bypass the host's exit. See `EXCEPTED_NETWORKS`."""
    except_user: Switch = ""
    """The host's `user` bypasses its exit."""
    offline_router: Switch = ""
    """The daemon of `depot`, which shares a subnet, is stopped."""
    vm: Literal["", "bridged", "two-bridges"] = ""
    """The host's uplink is a bridge with a VM. For its firewall, Proxmox puts a second bridge in front of the VM."""
    br_netfilter: Switch = ""
    sysctls: Literal["", "hardened", "kubernetes", "balancer"] = ""
    """See `SYSCTLS` in `owner.py`."""
    ipv6_rpfilter: Switch = ""
    """The strict reverse path filter of firewalld."""

    @property
    def absent(self) -> set[str]:
        """The machines that such a host lacks."""
        present = {"container": self.container, "vm": self.vm, "phone": self.phone, "partner": self.second_mesh}
        return {name for name, exists in present.items() if not exists}

    @property
    def phone_has_exit(self) -> bool:
        return self.phone == "device" and bool(self.offers_exit or self.uses_exit)

    def __str__(self) -> str:
        changed = [each.name for each in fields(self) if getattr(self, each.name) != each.default]
        return " ".join(f"{name}={getattr(self, name)}" for name in changed) or "plain"


CHOICES: dict[str, tuple[str, ...]] = {name: get_args(kind) for name, kind in get_type_hints(Combination).items()}
_WEIGHTS = {"uses_exit": (4, 3, 2, 1), "rules": (3, 1, 1, 1), "narrow_link": (3, 1), "except_networks": (1, 2, 2, 2)}
"""Rules and a missing exit refuse much, which would hide other faults, and a narrow link takes time. So they are drawn
less often. Excepted networks need an exit, so they are drawn more often."""


def draw(seed: int, number: int) -> Combination:
    """The combination with this number. It does not depend on the earlier ones."""
    random = Random(f"{seed} {number}")
    drawn = {name: random.choices(values, _WEIGHTS.get(name))[0] for name, values in CHOICES.items()}
    if not drawn["share"]:
        drawn["both_ways"] = ""
    if drawn["uses_exit"]:
        drawn["vpn"] = ""
    else:
        drawn["except_networks"] = ""
        drawn["except_user"] = ""
    if drawn["vpn"]:
        drawn["ipv6_rpfilter"] = ""  # On Linux 7.3, it drops the replies through such a VPN.
    return Combination(**drawn)


def read(text: str) -> Combination:
    """The inverse of `str`. Raises `ValueError`."""
    chosen = {}
    for word in text.split():
        name, _, value = word.partition("=")
        if value in CHOICES.get(name, ()):
            chosen[name] = value
        elif word != "plain":
            raise ValueError(f"{word} is not among the choices: {CHOICES}")
    if chosen.get("both_ways") and not chosen.get("share"):
        raise ValueError("both_ways needs share")
    if chosen.get("vpn") and chosen.get("uses_exit"):
        raise ValueError("vpn excludes uses_exit")
    has_exceptions = chosen.get("except_networks") or chosen.get("except_user")
    if has_exceptions and not chosen.get("uses_exit"):
        raise ValueError("exceptions need uses_exit")
    return Combination(**chosen)
