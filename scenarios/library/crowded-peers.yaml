# A few small servers share many clients. First half of the servers are short of processor time, and then all of them.
about: some of the peers of many clients are short of processor time, and then all
nodes: 34
hosts:
  peers: {count: 4, processor: 3 %}
  clients: {count: rest, role: client, nat: yes}
timeline:
  - at: 2 s
    throttle: {hosts: 2 of peers, to: 0.6 %, lasts: 40 s}
  - at: 22 s
    throttle: {hosts: peers, to: 0.6 %, lasts: 20 s}
    as: all-short
expect:
  always: [no-live-node-pruned]
  at-end: [converged, one-leader]
lasts: 15 s
