"""The sockets on which the daemon answers requests: the control socket, DNS and metrics.

A program asks for `web.home.smeg`. The socket becomes readable, and the DNS actor calls `serve` of `dns_server.py`.
That reads the waiting queries, drops those from outsiders, has `smeg/names` make each answer, and sends it. Then it
returns, even if a TCP client has sent only half a query: none of the daemon's servers ever waits.
"""
