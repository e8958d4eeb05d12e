# A server with as many clients as it can carry has a bad day. After each mishap it has to admit a newcomer.
about: a crowded peer restarts, is stopped for a moment, and loses a third of its clients
nodes: 64
hosts:
  peers: {count: 1, processor: 7 %}
  clients: {count: rest, role: client, nat: yes}
  newcomers: {count: 3, role: client, nat: yes, begins: outside}
timeline:
  - {at: 2 s, restart: peers}
  - {wait: 15 s, join: newcomers-1, as: first-join}
  - {after: converged, pause: {hosts: peers, lasts: 5 s}}
  - {wait: 10 s, join: newcomers-2, as: second-join}
  - {after: converged, power-off: 33 % of clients, as: deaths}
  - {after: {known-by-all: deaths}, join: newcomers-3, as: third-join}
expect:
  always: [no-live-node-pruned]
  eventually:
    - {known-by-all: first-join, after: first-join, within: 20 s}
    - {known-by-all: second-join, after: second-join, within: 20 s}
    - {known-by-all: deaths, after: deaths, within: 20 s}
    - {known-by-all: third-join, after: third-join, within: 20 s}
  at-end: [converged, one-leader]
