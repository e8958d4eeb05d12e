# An admin forbids everything, and is evicted. Its rules hold, also for a newcomer, until another admin replaces them.
about: the rules of an evicted admin hold until they are replaced
nodes: 12
hosts:
  peers: {count: rest}
  admins: {count: 1}
  late: {count: 1, begins: outside}
timeline:
  - make-admin: admins
  - wait: 5 s
    rules: {allow: no, hosts: admins}
  - after:
      unreachable: {hosts: peers, to: peers}
    evict: admins
  - after:
      known-by-all: evict
    join: late
  - after:
      known-by-all: join
    restart: peers-3
  - wait: 10 s
    make-admin: peers-2
    as: succession
  - wait: 5 s
    rules: {allow: yes, hosts: peers-2}
    as: replacement
expect:
  eventually:
    - unreachable: {hosts: peers, to: [peers, late]}
      within: 1 s
      after: succession
    - reachable: {hosts: peers, to: [peers, late]}
      within: 10 s
      after: replacement
  at-end:
    - converged:
    - unreachable: {hosts: admins, to: peers}
