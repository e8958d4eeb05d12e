# The leader runs on the weakest machine of the mesh. It stays the leader, and a death still gets known.
about: the leader is short of processor time, and a host dies meanwhile
nodes: 20
hosts:
  peers: {count: 5, processor: 4 %}
  clients: {count: rest, role: client, nat: yes}
timeline:
  - at: 2 s
    throttle: {hosts: leader, to: 0.8 %, lasts: 45 s}
  - at: 20 s
    power-off: 1 of clients
    as: death
expect:
  always: [no-live-node-pruned]
  eventually:
    - known-by-all: death
      within: 25 s
  at-end: [converged, one-leader]
