"""The guide for containers, pasted on a machine with Docker's own engine and a firewall."""

from tests.helpers.pasting import blocks
from tests.machines.bed import open_bed
from tests.machines.images import DOCKER
from tests.machines.router import INTERNET, INTERNET_NAME
from tests.machines.user import install

GUIDE = "docs/guides/dns.md#Docker containers"
IMAGE = "tar -ch /usr/bin/getent $(ldd /usr/bin/getent | grep -o '/[^ ]*') | docker import - debian"
FIREWALL = "iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -i eth0 -j ACCEPT; iptables -P INPUT DROP"


def test_the_guide_for_containers() -> None:
    """Debian 12 has no Compose 2."""
    with open_bed(13) as bed:
        (web,) = bed.boot("web", packages=DOCKER)
        install(web)
        web.run(f"{IMAGE}; {FIREWALL}; smeg-cli up --no-invite; smeg-cli name add wiki web")
        address = web.eventually("getent ahostsv4 wiki").split()[0]

        def finds_names(start: str) -> None:
            for name, expected in (("web.home.smeg", address), ("wiki", address), (INTERNET_NAME, INTERNET)):
                assert web.run(f"{start} getent ahostsv4 {name} 2>/dev/null").split()[0] == expected

        assert not web.succeeds("docker run --rm debian getent ahostsv4 web.home.smeg")
        turning_on, check = (block.replace("sudo ", "") for block in blocks(GUIDE, "sh"))
        assert address in web.run(f"{turning_on}\n{check}")

        web.write("/root/compose.yaml", blocks(GUIDE, "yaml")[0])
        finds_names("docker compose --file /root/compose.yaml run --rm -T app")

        web.write("/etc/docker/daemon.json", blocks(GUIDE, "json")[0])
        web.run("systemctl restart docker; docker network create later")
        for network in ("later", "bridge", "host"):
            finds_names(f"docker run --rm --network {network} debian")
        web.run("smeg-cli status; dpkg --purge smegmesh")
        assert "smegmesh" not in web.run("iptables-save")
