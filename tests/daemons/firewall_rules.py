"""Rules of nftables that make a host forward or drop packets."""

FORWARD = """
table ip nat {{
  chain in {{
    type nat hook prerouting priority -100
    iifname "eth0" tcp dport 51800 dnat to {0}
    iifname "eth0" udp dport 51820 dnat to {0}
  }}
}}
flush chain ip filter through
"""
"""The rules of a router that forwards both ports to one host."""


NOTHING_FROM = "table ip apart {{ chain in {{ type filter hook prerouting priority raw; ip saddr {} drop; }}; }}"
