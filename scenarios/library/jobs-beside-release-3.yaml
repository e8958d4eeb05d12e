# Ephemeral jobs run in a mesh in which some servers have not been upgraded. These would send dropped documents back, so
# the mesh keeps them, and all replicas stay equal. When the last old server is gone, the documents go, too.
about: nothing is dropped while members of release 3 are in the mesh, and everything when they have left
nodes: 20
hosts:
  servers: {count: rest}
  old: {count: 20 %, speaks: release-3}
  jobs: {count: 30 %, begins: outside}
settings: {hideAfter: 15 s}
timeline:
  - at: 1 s
    invite: {uses: 10000, ephemeral: yes}
  - join: jobs
  - after: {converged: }
    power-off: jobs
  - wait: 40 s
    clock: {hosts: everyone, jump: 3 d}
  - wait: 5 min
    restart: old
    as: days-later
  - wait: 20 s
    leave: old
expect:
  always: [no-live-node-pruned]
  eventually:
    - kept: jobs
      within: 10 s
      after: days-later
    - converged:
      within: 15 s
      after: days-later
    - dropped: jobs
      within: 5 min
  at-end: [converged, one-leader]
