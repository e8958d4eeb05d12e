# The only admin is stolen. The thief replaces the rules twice, lets in his own machine, and evicts all members. They
# restart, and then one of them gets the recovery code. The owner's rules let only the peers start connections.
about: one command undoes all that a thief has done with the only admin
nodes: 8
hosts:
  stolen: {count: 1}
  peers: {count: rest}
  clients: {count: 2, role: client, nat: yes}
  thief: {count: 1, begins: outside}
timeline:
  - rules: {allow: yes, only: peers}
    as: owner
  - wait: 15 s
    rules: no
    as: theft
  - after:
      unreachable: {hosts: peers, to: clients}
    rules: yes
    as: open-to-all
  - join: thief
  - after:
      reachable: {hosts: thief, to: [peers, clients]}
    evict: [clients, peers]
  - after:
      no-interface-left: [peers, clients]
    restart: [peers, clients]
  - wait: 10 s
    recover: {hosts: peers-1, since: theft}
  - after:
      reachable: {hosts: peers, to: [peers, clients]}
    traffic: {hosts: peers, to: clients}
  - wait: 5 s
    rules: yes
    as: new-admin
expect:
  eventually:
    - reachable: {hosts: peers, to: [peers, clients]}
      within: 60 s
      after: recover
    - unreachable: {hosts: clients, to: [peers, clients]}
      within: 2 s
      after: traffic
    - reachable: {hosts: [peers, clients], to: [peers, clients]}
      within: 20 s
      after: new-admin
  at-end:
    - converged:
    - one-leader:
    - outage: 5 s
    - same-address: [peers, clients]
    - unreachable: {hosts: [stolen, thief], to: [peers, clients]}
    - unreachable: {hosts: [peers, clients], to: [stolen, thief]}
lasts: 2 s
