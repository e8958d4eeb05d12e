# How soon deaths are known when each host has one core, and its work takes time.
about: one death among many hosts, all of them peers, and another just after a third have died
hosts:
  peers: {count: rest, processor: 100 %}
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
