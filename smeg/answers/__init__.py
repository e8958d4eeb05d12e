"""The answers to people and programs: status, events, metrics, graphs, and the findings of `smeg-cli doctor`.

The daemon computes its answers from the newest snapshots of the actors, so none has to wait for an actor.
"""
