# A cloud region with nothing but ephemeral workers loses its uplink for twenty minutes. The rest of the mesh hides the
# workers, and they go on with each other. Nobody has signed anything, so afterwards all are one mesh again.
about: only ephemeral peers are on one side of a partition that lasts for longer than it takes to hide them
nodes: 16
hosts:
  servers: {count: rest}
  workers: {count: 40 %, begins: outside}
timeline:
  - at: 1 s
    invite: {uses: 10000, ephemeral: yes}
  - join: workers
  - after: {reachable: {hosts: workers}}
    wait: 5 s
    traffic: {hosts: workers, to: workers, each: 1 s}
  - traffic: {hosts: servers, to: servers, each: 1 s}
  - wait: 5 s
    partition: [workers, rest]
    as: cut
  - wait: 20 min
    heal:
expect:
  always: [no-live-node-pruned, {outage: 1 s}]
  eventually:
    - hidden: workers
      within: 11 min
      after: cut
    - converged:
      within: 20 s
      after: heal
    - reachable: {hosts: servers, to: workers}
      within: 20 s
      after: heal
  at-end: [one-leader, {same-address: servers}]
