"""`smeg-api`: a REST API and a web page, in a separate process without privileges. `docs/api.md` is for users.

An operation sends a request to the daemon over the control socket, and returns the daemon's answer. Where a command of
`smeg-cli` takes several requests, its operation calls the same function in `smeg/cli/`.
"""
