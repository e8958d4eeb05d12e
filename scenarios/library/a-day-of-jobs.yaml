# Build jobs come and go all day with one token, while the admin's laptop is off. Some end in order, and others are killed
# with their machines. The hours between the waves pass by jumps of all clocks.
about: ephemeral jobs come and go for a day, and nothing of them is left a day later
nodes: 300
hosts:
  admin: {count: 1}
  servers: {count: rest}
  morning: {count: 8 %, begins: outside}
  noon: {count: 8 %, role: client, nat: yes, begins: outside}
  evening: {count: 8 %, begins: outside}
  runners: {count: 4 %, begins: outside}
settings: {hideAfter: 15 s}
timeline:
  - at: 1 s
    invite: {uses: 10000, expires: 30 d, ephemeral: yes}
  - wait: 1 s
    power-off: admin
  - wait: 5 s
    join: {hosts: [runners, morning], every: 200 ms}
  - after: {converged: }
    stop: morning
  - wait: 5 s
    clock: {hosts: everyone, jump: 6 h}
  - join: {hosts: noon, every: 200 ms}
  - after: {converged: }
    power-off: noon
    as: cancelled
  - after: {hidden: noon}
    clock: {hosts: everyone, jump: 6 h}
  - join: {hosts: evening, every: 200 ms}
  - after: {converged: }
    power-off: evening
  - after: {hidden: evening}
    clock: {hosts: everyone, jump: 12 h}
    as: midnight
  - after: {kept: [morning, noon, evening]}
    wait: 10 s
    clock: {hosts: everyone, jump: 31 h}
    as: days-later
expect:
  always: [no-live-node-pruned]
  eventually:
    - hidden: noon
      within: 60 s
      after: cancelled
    - dropped: [morning, noon, evening]
      within: 12 min
      after: days-later
  at-end: [converged, one-leader, {kept: runners}]
