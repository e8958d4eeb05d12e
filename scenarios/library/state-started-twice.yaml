# A virtual machine is cloned, or a state directory is copied while its owner still runs: two daemons are one
# node. The later daemon has to give way and say so, nobody may flood the others with what the two say against each
# other, and nobody else may be the worse for it.
about: a second daemon runs with a copy of another's state directory, until somebody stops it
hosts:
  peers: {count: rest}
  clients: {count: 20 %, role: client}
  clone: {count: 1, begins: outside}
timeline:
  - at: 2 s
    stop: clone
  - at: 70 s
    copy-state: {hosts: clone, of: peers-3}
    as: cloned
  - start: clone
    as: twice
  - wait: 30 s
    power-off: peers-2
    as: death
  - wait: 20 s
    start: peers-2
    as: return
  - wait: 40 s
    stop: clone
    as: once
expect:
  always: [no-live-node-pruned, {bounded: {rate: 200}}]
  eventually:
    - told: {problem: second-daemon, hosts: clone}
      within: 20 s
      after: twice
    - known-by-all: death
      within: 8 s
      after: death
    - known-by-all: return
      within: 8 s
      after: return
    - converged:
      within: 60 s
      after: once
    - reachable: {hosts: peers-1, to: peers-3}
      within: 60 s
      after: once
  at-end: [one-leader, same-address]
