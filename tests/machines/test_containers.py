"""The examples in docs/examples, with Docker's own engine and the commands that each file begins with."""

import json
import re
from collections.abc import Iterator
from itertools import permutations

import pytest
import yaml

from smeg.edges.packaging.running import GO_MODULE, LOCKS
from tests.helpers.pasting import recipes
from tests.machines import packages
from tests.machines.bed import open_bed
from tests.machines.images import DOCKER, import_base_images
from tests.machines.machine import Machine

EXAMPLES = "/root/smegmesh/docs/examples"


@pytest.fixture(scope="module")
def machine() -> Iterator[Machine]:
    """A Debian 13, because 12 has no Compose 2. It has Docker and a copy of the repository."""
    with open_bed(13) as bed:
        (made,) = bed.boot("host", packages=DOCKER)
        made.run("mkdir /root/smegmesh; tar -x -C /root/smegmesh", stdin=packages.source())
        import_base_images(made)
        yield made


@pytest.mark.parametrize(
    ("file", "nodes"),
    [
        ("compose.yaml", ("alice", "bob", "carol")),
        ("nat.yaml", ("server", "laptop")),
        ("bridge.yaml", ("alice", "bob")),
    ],
)
def test_the_containers_of_an_example_ping_each_other(machine: Machine, file: str, nodes: tuple[str, ...]) -> None:
    commands = re.findall(r"^#   (\S.*)", machine.run(f"cat {EXAMPLES}/{file}"), re.MULTILINE)
    compose = f"docker compose --file {EXAMPLES}/{file}"
    try:
        machine.run("\n".join([f"cd {EXAMPLES}", *commands]), seconds=900)
        meshes = {}
        for node in nodes:
            (meshes[node],) = json.loads(machine.run(f"{compose} exec -T {node} smeg-cli --json list-meshes"))["meshes"]
        for source, target in permutations(nodes, 2):
            machine.eventually(f"{compose} exec -T {source} ping -n -c 1 -W 1 {meshes[target]['address']}")
        for node in nodes:
            machine.eventually(f"{compose} exec -T {node} smeg-cli status")
        if file == "nat.yaml":
            # A node begins as a peer, until it has found that nobody can dial it.
            machine.eventually(f"{compose} exec -T server smeg-cli members demo | grep 'laptop.*client'")
    finally:
        # pytest shows this if the test has failed.
        print(machine.attempt(f"{compose} logs --tail 40").stdout)
        machine.run(f"{compose} down --volumes")


@pytest.mark.parametrize(
    ("lock", "said"),
    [(f"{LOCKS}/requirements.txt", "DO NOT MATCH THE HASHES"), (f"{GO_MODULE}/go.sum", "checksum mismatch")],
)
def test_no_image_is_built_from_files_that_differ_from_the_locks(machine: Machine, lock: str, said: str) -> None:
    other_hashes = "s/(sha256:|h1:).{8}/\\100000000/"
    machine.run(f"rm -rf /root/other; cp -a /root/smegmesh /root/other; sed -Ei '{other_hashes}' /root/other/{lock}")
    done = machine.attempt("docker build /root/other", seconds=900)
    assert done.returncode
    assert said in done.stdout


def test_containers_without_capabilities_join(machine: Machine) -> None:
    machine.run("docker build --tag smegmesh /root/smegmesh", seconds=900)
    machine.run("docker run --detach --name peer --hostname peer --cap-add NET_ADMIN --device /dev/net/tun smegmesh")
    machine.eventually("docker exec peer smeg-cli new-mesh home")
    with_token = "export SMEG_TOKEN=$(docker exec peer smeg-cli invite --ephemeral)\n"
    pod = yaml.safe_load(machine.run(f"cat {EXAMPLES}/userspace-sidecar.yaml"))["spec"]
    variables = (f"{each['name']}={each.get('value', '$SMEG_TOKEN')}" for each in pod["initContainers"][0]["env"])
    options = f"--user {pod['securityContext']['runAsUser']} --read-only --tmpfs /mesh -e {' -e '.join(variables)}"
    (command,) = recipes("docs/guides/userspace.md")["A container without capabilities"]
    for name, more in (("mesh", ""), ("sidecar", options)):
        machine.run(with_token + command.replace("--name mesh", f"--name {name} {more}"))
        machine.eventually(f"docker logs {name}; docker exec {name} sh -ec 'smeg-cli ping -c1 peer; smeg-cli status'")
    machine.run("docker rm --force peer mesh sidecar")
