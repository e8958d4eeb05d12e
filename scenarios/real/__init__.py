"""The real world: daemons with real WireGuard in network namespaces.

hosts      makes hosts, with `namespaces`, `processes` and `installed`
stage      plays a script here; `forming` makes its meshes, and `reactor` lets time pass
limits     finds out what this machine cannot do
actions    causes the faults of a script
real_host  a host with its daemon and its disk, `nat` and `wrong_clocks`
underlay   faults of links, with `slow_links` if the kernel has no netem
views      polls the daemons through `consoles`
packets    finds the paths of packets, with `echoes` and `pinger`
"""
