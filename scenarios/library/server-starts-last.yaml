# After a power cut, the laptops are up long before the only server. By then their connection attempts have backed off to
# half a minute. The search for peers finds the server sooner.
about: clients start while their only peer is off, and find it soon after its start
nodes: 5
hosts:
  server: {count: 1}
  clients: {count: rest, role: client, nat: yes}
timeline:
  - at: 1 s
    power-off: everyone
  - wait: 1 s
    start: clients
  - wait: 100 s
    start: server
    as: return
expect:
  eventually:
    - converged:
      within: 12 s
      after: return
lasts: 1 s
