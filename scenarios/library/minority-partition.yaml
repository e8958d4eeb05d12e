# A branch office loses its uplink for some minutes. Inside, its hosts go on with each other; nothing is removed on
# either side, and when the link is back they are one mesh again by themselves.
about: a tenth of the hosts is cut off, and the link comes back
hosts:
  peers: {count: rest}
timeline:
  - at: 5 s
    partition: [10 % of peers, rest]
    as: cut
  - wait: 2 min
    heal:
expect:
  always: [no-live-node-pruned]
  eventually:
    - converged:
      within: 40 s
      after: cut
    - one-leader:
      within: 40 s
      after: cut
    - converged:
      within: 15 s
      after: heal
  at-end: [one-leader, same-address]
