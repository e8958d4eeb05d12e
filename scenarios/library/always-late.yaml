# A server is too small for its clients, and stays so. It is the only one that can notice the death of a client.
about: the only peer is always late, and still finds a real death
nodes: 56
hosts:
  peers: {count: 1, processor: 1.3 %}
  clients: {count: rest, role: client, nat: yes}
timeline:
  - at: 10 s
    power-off: 1 of clients
    as: death
expect:
  always: [no-live-node-pruned]
  eventually:
    - known-by-all: death
      within: 2 min
  at-end: [converged, one-leader]
lasts: 5 s
