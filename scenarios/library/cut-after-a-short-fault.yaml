# A provider's route flaps: it is gone for a few seconds, comes back, and then fails for good. The first fault ends just
# as the tunnel is tested, so it looks like a false alarm. That must not delay the failover after the second one.
about: the path between two peers is cut soon after a short fault
nodes: 4
hosts:
  peers: {count: rest}
timeline:
  - traffic: {hosts: peers-1, to: peers-2}
  - at: 10 s
    block: {hosts: peers-1, to: peers-2, only-udp: yes}
  - wait: 2.4 s
    heal:
  - at: 18 s
    block: {hosts: peers-1, to: peers-2, only-udp: yes}
    as: cut
lasts: 20 s
expect:
  always: [no-live-node-pruned]
  eventually:
    - by-path: {path: relay, hosts: peers-1, to: peers-2}
      within: 6 s
      after: cut
  at-end:
    - outage: 6 s
    - reachable: everyone
