# All hosts are virtual machines on one server, and a backup takes nearly all of its processors. Hosts keep joining.
about: all hosts are short of processor time, and the mesh is well soon after that has ended
nodes: 24
hosts:
  peers: {count: 3}
  clients: {count: rest, role: client, nat: yes}
  newcomers: {count: 3, role: client, nat: yes, begins: outside}
timeline:
  - {at: 2 s, throttle: {hosts: everyone, to: 1.5 %}, as: shortage}
  - {at: 5 s, join: {hosts: newcomers, every: 5 s}}
  - {at: 42 s, throttle: {hosts: everyone, to: 100 %}, as: relief}
expect:
  always: [no-live-node-pruned]
  eventually:
    - {converged: , after: relief, within: 30 s}
  at-end: [converged, one-leader]
lasts: 15 s
