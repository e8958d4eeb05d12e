# Machines join a mesh whose rules forbid everything. From the start, nobody reaches them.
about: newcomers enforce the rules from the start
nodes: 12
hosts:
  peers: {count: rest}
  late: {count: 3, begins: outside}
timeline:
  - rules: no
  - after:
      unreachable: {hosts: peers, to: peers}
    join: {hosts: late, every: 1.3 s}
expect:
  always:
    - unreachable: {hosts: peers, to: late}
    - unreachable: {hosts: late, to: everyone}
  eventually:
    - known-by-all: join
      within: 10 s
  at-end: [converged]
