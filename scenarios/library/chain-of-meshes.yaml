# A company links its office to a data centre by two bridges, and the data centre to a lab by one. The office reaches
# the lab across two bridges, also while one of the parallel ones is off.
about: three meshes in a row; one of two parallel bridges dies, and traffic to the farthest mesh moves to the other
nodes: 18
hosts:
  desks: {count: rest}
  servers: {count: 20 %}
  benches: {count: 20 %}
  edge: {count: 2}
  gate: {count: 1}
meshes: {office: desks, centre: servers, lab: benches}
bridges: {edge: [office, centre], gate: [centre, lab]}
timeline:
  - traffic: {hosts: desks, to: benches}
  - at: 5 s
    power-off: bridge between office and centre
    as: death
  - wait: 25 s
    start: of death
    as: return
expect:
  always: [no-live-node-pruned, no-loop]
  eventually:
    - reachable: {hosts: desks, to: benches}
      within: 8 s
      after: death
    - converged:
      within: 15 s
      after: return
  at-end: [{reachable: everyone}]
