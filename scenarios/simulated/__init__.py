"""The simulated world: real actors in virtual time. `docs/simulator.md` says what the other files replace.

simulation      hosts with daemons; `population` makes a large mesh of them without joins
network         the network between the hosts, and its faults
stage           plays a script here, on hosts of `simulated_host`
actions         causes the faults of a script
"""
