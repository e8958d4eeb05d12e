"""The simulated world: real actors in virtual time. `docs/simulator.md` says what the other files replace."""
