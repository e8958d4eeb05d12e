# How soon deaths are known when each host has one core, and its work takes time.
# Each client that loses its relay publishes a record, so the work of a run grows with the square of its size.
about: one of ten peers of many clients dies, and another just after a third of all hosts
hosts:
  peers: {count: 10, processor: 100 %}
  clients: {count: rest, role: client, nat: yes}
timeline:
  - {power-off: 1 of peers, as: death}
  - {power-off: 33 %, after: {known-by-all: death}, as: a-third}
  - {power-off: 1 of peers, wait: 1 s, as: next-death}
expect:
  always: [no-live-node-pruned]
  eventually:
    - {known-by-all: {event: death, at-least: 99 %}, after: death, within: 6 s}
    - {known-by-all: death, after: death, within: 12 s}
    - {known-by-all: {event: next-death, at-least: 99 %}, after: next-death, within: 12 s}
    - {known-by-all: next-death, after: next-death, within: 20 s}
    - {known-by-all: a-third, after: a-third, within: 20 s}
lasts: 1 s
