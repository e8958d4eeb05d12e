"""The answers to people and programs: status, events, metrics, graphs, and the findings of `smeg-cli doctor`.

All of them are computed from the newest snapshots of the actors, so no answer has to wait for an actor. `queries` lists
the commands that are answered here, and `dashboard` keeps the snapshots. `members` makes the rows of `members` and
`list-meshes`, `journal` the events, and `metric_families` the page for Prometheus. `problems` finds what makes
`status` unhealthy, and `notes` what does not. `checkup` evaluates the facts that `smeg-cli doctor` has gathered.
"""
