# A small server is the only peer of many clients. Then a neighbour on the same machine takes most of its processor.
about: the only peer of many clients is short of processor time for a while
nodes: 62
hosts:
  peers: {count: 1, processor: 7 %}
  clients: {count: rest, role: client, nat: yes}
  newcomer: {count: 1, role: client, nat: yes, begins: outside}
timeline:
  - at: 2 s
    throttle: {hosts: peers, to: 1.4 %, lasts: 40 s}
  - at: 42 s
    join: newcomer
expect:
  always: [no-live-node-pruned]
  eventually:
    - converged:
      within: 30 s
  at-end: [one-leader]
lasts: 5 s
