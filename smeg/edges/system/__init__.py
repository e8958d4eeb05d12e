"""This host, apart from WireGuard and the state folder.

| Subject | Files |
|---|---|
| addresses, routes, settings, their changes | `interfaces`, `host_routes`, `used_networks`, `sysctls`, `host_watch` |
| reaching other hosts outside the meshes | `underlay`, `resolver`, `nameservers`, `nat64`, `sockets`, `route_lookup` |
| the DNS queries of an exit's users | `dns_forwarder` |
| probes | `pings`, `exit_probe`, `udp_probes`, `tcp_probe`, `traffic_sample` |
| smegmesh's own tables of nftables | `nftables` |
| the firewalls of other programs | `firewalls`, `firewall_chains`, `firewall_rules`, `firewalld`, `firewall_advice` |
| ports on a router | `port_mapping`, with `port_control`, `nat_pmp`, `upnp` and `router` |
| the names of members | `hosts_file`, `resolved`, `short_names` |
| other programs | `commands`, `command_sequence`, `hook_run`, `other_process` |
| smeg-node as a process | `service`, `service_notice`, `standard_streams`, `own_process`, `writable` |
| the facts for `smeg-cli doctor` | `host_facts` |
"""
