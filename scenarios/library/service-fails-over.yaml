# Two web servers serve one address. The program on the first one dies and is started again. Then the second server,
# to which everybody has moved, loses its power. The second program starts late, so that all users begin at the first.
about: a service fails over when its program dies, and when its host dies
nodes: 12
hosts:
  peers: {count: rest}
  laptops: {count: 25 %, role: client, nat: yes}
  web: {count: 2}
timeline:
  - at: 2 s
    withdraw: web-2
  - serve: web
    as: added
  - wait: 8 s
    advertise: web-2
  - wait: 15 s
    withdraw: web-1
    as: crash
  - wait: 8 s
    advertise: web-1
  - wait: 15 s
    power-off: web-2
    as: death
expect:
  always: [no-live-node-pruned]
  eventually:
    - served-by: web-1
      within: 5 s
      after: added
    - served-by: web-2
      within: 5 s
      after: crash
    - served-by: web-1
      within: 5 s
      after: death
  at-end: [converged]
