"""DNS servers in a bed. Each gives answers of its own and logs its queries, so a test sees which server was asked."""

import re
from collections.abc import Collection
from ipaddress import ip_address

from scenarios.real.sysctls import add_namespace
from tests.machines.machine import Machine
from tests.machines.router import Router

PUBLIC_NAMES = ("www.example.org", "www.example.net", "printer.lan")
"""Every server knows these names."""
PRIVATE_ADDRESSES = ("192.168.7.7", "10.200.0.9")
"""Every server has a name for these addresses."""

_START = """
{add_namespace}
ip link add $name {cable} type veth peer name eth0 netns $name
ip -netns $name address add $address/24 dev eth0
ip -netns $name link set eth0 up
ip netns exec $name dnsmasq --conf-file=/dev/null --pid-file=/run/$name.pid --user=root --no-resolv --no-hosts \
  --log-queries --log-facility=/run/$name.log --local=/#/ {records}
"""


class DnsServer:
    """Answers for `PUBLIC_NAMES` with `answer`, and for `PRIVATE_ADDRESSES` with `reverse_name`. No answer is cached.

    The server is on the router's wire. With `behind`, it is on a cable of its own that leads to this machine, where the
    interface has the server's name. `more` are further options of dnsmasq.
    """

    def __init__(self, router: Router, name: str, address: str, *more: str, behind: Machine | None = None) -> None:
        self.name, self.address = name, address
        self.answer = f"192.0.2.{address.rpartition('.')[2]}"
        self.reverse_name = f"known-to-{name}.example.net"
        self._log = router.file(f"/run/{name}.log")
        records = [f"--host-record={each},{self.answer}" for each in PUBLIC_NAMES]
        records += [f"--ptr-record={reverse_query(each)},{self.reverse_name}" for each in PRIVATE_ADDRESSES]
        cable = f"netns {behind.network_namespace}" if behind else "master wire up"
        start = _START.format(add_namespace=add_namespace(name), cable=cable, records=" ".join([*records, *more]))
        router.run(f"name={name} address={address}{start}")

    def forget_queries(self) -> None:
        self._log.write_text("")

    def asked_names(self, clients: Collection[str]) -> set[str]:
        """The names for which these addresses have asked."""
        queries = re.findall(r"query\[\w+\] (\S+) from (\S+)", self._log.read_text())
        return {name.lower() for name, client in queries if client in clients}


def reverse_query(address: str) -> str:
    return ip_address(address).reverse_pointer
