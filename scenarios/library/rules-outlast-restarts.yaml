# The rules forbid everything. One daemon is restarted, one is killed, and a host is off while the rules are signed.
# None of them lets anybody in afterwards.
about: hosts enforce the rules after a restart
nodes: 10
hosts:
  peers: {count: rest}
  servers: {count: 3}
timeline:
  - power-off: servers-1
  - wait: 2 s
    rules: no
  - after:
      unreachable: {hosts: peers, to: servers}
    restart: servers-2
  - kill: servers-3
  - wait: 5 s
    start: down
  - wait: 10 s
    after:
      converged:
    power-off: servers-2
    as: power-cut
  - wait: 2 s
    start: down
    as: power-back
expect:
  eventually:
    - unreachable: {hosts: peers, to: servers}
      within: 1 s
      after: kill
  at-end:
    - converged:
    - unreachable: {hosts: peers, to: servers}
lasts: 20 s
