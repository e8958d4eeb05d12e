"""The targets of `make fuzz`, by name."""

from tests.fuzzing import connections, members, names, ssh_answers, strangers, streams

TARGETS = {
    "connection": connections.Connection,
    "gossip": members.Gossip,
    "paths": members.PathMessages,
    "sealed": members.Sealed,
    "documents": members.Documents,
    "annexes": members.Annexes,
    "dns": names.Dns,
    "routers": strangers.Routers,
    "datagrams": strangers.Datagrams,
    "joining": strangers.Joining,
    "metrics": strangers.Metrics,
    "tcp-tunnel": streams.TcpTunnel,
    "heartbeats": streams.UdpHeartbeats,
    "dns-tcp": streams.DnsOverTcp,
    "ssh": ssh_answers.SshAnswers,
}
