"""Keeps the frames that this host only switches, such as those of bridged VMs, out of the main nftables table.

With `br_netfilter`, a bridge shows its frames to the IP hooks as if the host routed them. Each hook needs its own way
to tell the difference:

| Hook | A frame is only switched if | Known from |
|---|---|---|
| prerouting | it is for another machine's MAC address | a tag from `bridge_table`, as `br_netfilter` hides that |
| forward | (cannot be told) | So all that leaves by a bridge is tagged, and judged in postrouting. |
| postrouting | it has that tag, but no input interface | `SWITCHED` |

Only prerouting depends on a second table. So VMs keep their network at boot, and after a flush of nftables.

The tag is one bit of the packet's priority, because other firewalls save, restore and compare whole marks. It is
cleared after prerouting and after postrouting, so a packet that the host routes behind a second bridge is filtered.
"""

from actors.host.forwarding import ForwardingPlan
from actors.host.layout import Layout
from smeg.model.host_setup.host_plan import Filter, HostFacts
from smeg.model.host_setup.nft_text import BRIDGE_TAG, REQUEST, TAGGED, Chains, base_chain
from smeg.model.tunnels.interface import DIRECT_MARK

SWITCHED = f"{TAGGED} meta iif 0"
"""For the hook postrouting."""
DIVERTED_CHAIN = "diverted"
_DIRECT = f"{DIRECT_MARK:#x}"
_UNMARK = f"meta mark {_DIRECT} meta mark set 0"
_TAG = f"meta priority set meta priority | {BRIDGE_TAG:#x}"
_UNTAG = f"meta priority set meta priority & {0xFFFFFFFF ^ BRIDGE_TAG:#x}"
_LAST = 2**31 - 1


def bridge_table(facts: HostFacts) -> Filter | None:
    """The table of the family `bridge`. Its two chains enclose the hook of `br_netfilter`, which has priority 0."""
    if not facts.filters_bridges:
        return None
    # A bridge takes only its own address for this host's, and not that of a macvlan or VLAN interface on top of it.
    stacked = ", ".join(facts.stacked_macs)
    tagging = [
        f"ether daddr {{ {stacked} }} accept" if stacked else "",
        f"meta pkttype other {_TAG}",
        # A foreign reverse path filter sees the frame too, and must not find a route into a mesh.
        f"{TAGGED} meta mark 0 meta mark set {_DIRECT}",
    ]
    untagging = [f"{TAGGED} {_UNMARK}", f"{TAGGED} {_UNTAG}"]
    before = base_chain("tagging", "filter hook prerouting priority -1", tagging)
    return Filter(before + base_chain("untagging", "filter hook prerouting priority 1", untagging))


def bridge_chains(layout: Layout) -> Chains:
    if layout.facts.filters_bridges:
        # Foreign NAT, such as that of a published port, makes the host route a frame for another MAC address. It then
        # needs the guard and the marks that it has skipped.
        diverted = f"{TAGGED} {REQUEST} ct status dnat"
        rules = [
            f"{diverted} ct original daddr @own saddr != @invited jump only_containers",
            f"{diverted} ct mark 0 ct mark set {_DIRECT}",
            f"{diverted} saddr @private {_UNMARK}",
            f"{diverted} {_UNTAG}",
        ]
        yield DIVERTED_CHAIN, "filter hook prerouting priority dstnat + 1", rules

    forwarding = ForwardingPlan(layout, is_filtered=True)
    may_drop_switched = layout.exit_families or any(map(forwarding.enabled_interfaces, (4, 6)))
    if may_drop_switched:
        yield "tagging_bridged", "filter hook forward priority filter - 11", [f'meta oifkind "bridge" {_TAG}']
        yield "untagging_bridged", f"filter hook postrouting priority {_LAST}", [f"{TAGGED} {_UNTAG}"]
