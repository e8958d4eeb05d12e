# Firewalls begin to drop UDP between some servers that are idle. The first handshake through a relay can overtake the
# agreement on that relay. It must not pass for a sign that the direct path is back.
about: peers keep their detour when its handshake comes before the agreement
nodes: 8
hosts:
  east: {count: 3}
  west: {count: 3}
  others: {count: rest}
timeline:
  - at: 5 s
    block: {hosts: east-1, to: west-1, only-udp: yes}
    as: cut
  - block: {hosts: east-2, to: west-2, only-udp: yes}
  - block: {hosts: east-3, to: west-3, only-udp: yes}
lasts: 10 s
expect:
  eventually:
    - reachable: {hosts: east, to: west}
      within: 8 s
      after: cut
  at-end:
    - reachable: {hosts: east, to: west}
