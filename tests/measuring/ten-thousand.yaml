about: one of the many clients of thirty peers dies
hosts:
  peers: {count: 30, processor: 100 %}
  clients: {count: rest, role: client, nat: yes}
timeline:
  - {power-off: 1 of clients, as: death}
expect:
  always: [no-live-node-pruned]
  eventually:
    - {known-by-all: {event: death, at-least: 99 %}, after: death, within: 12 s}
    - {known-by-all: death, after: death, within: 20 s}
lasts: 1 s
