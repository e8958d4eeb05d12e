# A virtual machine is moved, a disk hangs, somebody debugs: daemons stand still for ten seconds, the leader too. They
# count as down meanwhile, judge nobody when they wake, and are back at once.
about: the leader and some others stand still for a while
hosts:
  peers: {count: rest}
timeline:
  - at: 5 s
    pause: {hosts: [leader, 5 % of peers], lasts: 10 s}
    as: stall
  - wait: 40 s
    pause: {hosts: 10 % of peers, lasts: 2 s}
    as: hiccup
expect:
  always: [no-live-node-pruned]
  eventually:
    - known-by-all: stall
      within: 8 s
      after: stall
    - converged:
      within: 30 s
      after: hiccup
  at-end: [one-leader]
