"""Implements the daemon's non-blocking servers, and the command line's clients of local services.

`control.py` is the control socket, with `callers.py` for peer credentials. `dns_server.py`, `exit_dns.py` and
`metrics_server.py` build on `tcp_server.py`, and are polled by actors. `code_server.py` exchanges a short invitation
code for a join token, in a separate process that drops root (`nobody.py`).
"""
