# A host in an aircraft: whatever it says takes 0.75 s, one message in fifty is lost, and nobody has changed a setting for
# it. It does not flap between dead and alive, and its death is noticed all the same.
about: a host with a round-trip time of 1.5 s on a lossy link stays alive for everybody
hosts:
  near: {count: rest}
  far: {count: 1, latency: 750 ms, loss: 2 %}
timeline:
  - at: 5 min
    power-off: far
    as: death
expect:
  always: [no-live-node-pruned]
  eventually:
    - known-by-all: death
      within: 20 s
      after: death
  at-end: [converged]
lasts: 30 s
