# The others' connection attempts back off while the host is away. After its return, they redial it as soon as its
# connections close, and so know of the failure before any heartbeat is overdue.
about: a daemon is killed just after its return, and the others know it at once
nodes: 3
hosts:
  peers: {count: rest}
timeline:
  - at: 1 s
    power-off: peers-2
  - wait: 70 s
    start: peers-2
  - wait: 6 s
    kill: peers-2
    as: death
expect:
  eventually:
    - known-by-all: death
      within: 1 s
      after: death
lasts: 1 s
