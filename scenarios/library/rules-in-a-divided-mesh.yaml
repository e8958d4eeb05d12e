# An admin forbids everything while the mesh is divided. Hosts that are cut off keep the rules that they know, and get
# the newest ones when the parts meet again.
about: the rules of a partitioned mesh change
nodes: 20
hosts:
  here: {count: rest}
  there: {count: 40 %}
timeline:
  - rules: yes
  - wait: 5 s
    partition: [here, there]
  - wait: 5 s
    rules: no
    as: ban
  - wait: 10 s
    restart: 1 of there
  - after:
      reachable: {hosts: there, to: there}
    heal:
expect:
  always: [no-live-node-pruned]
  eventually:
    - unreachable: {hosts: here, to: here}
      within: 12 s  # The admin first tries to sync, perhaps with members that are cut off.
      after: ban
    - unreachable: {hosts: there, to: there}
      within: 30 s
  at-end:
    - converged:
    - unreachable: {hosts: everyone, to: everyone}
lasts: 15 s
