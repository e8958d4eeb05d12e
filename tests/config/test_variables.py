"""Every key of the configuration can be given as an environment variable."""

import re
from pathlib import Path

import pytest

from smeg.config.configuration import Config, parse
from smeg.config.keys import KEYS
from smeg.config.variables import TOKEN_VARIABLE, misspelt_variable_warnings, with_variables
from smeg.config.writing import value_text
from smeg.errors import LocalError
from tests.config.samples import ALL, WRONG

EMPTY = parse("", "node.yaml")


def read(**variables: str) -> Config:
    return with_variables(EMPTY, variables)


def test_variables_can_say_all_that_a_file_says() -> None:
    wanted = parse(f"{ALL}share: [{{network: 10.1.0.0/24, site: a}}]\nservices: [ssh:22]\nexitUse: any\n", "node.yaml")
    variables = {key.variable: value_text(getattr(wanted, key.field)) for key in KEYS}
    meshes = '{office: {advertiseRoutes: false, importRoutes: ["!2001:db8:3::/48"]}}'
    assert read(**variables, SMEG_MESHES=meshes) == wanted


@pytest.mark.parametrize(
    ("variable", "value", "line"),
    [
        ("SMEG_GOSSIP_ADDRESS", "*", 'gossipAddress: "*"'),
        ("SMEG_NAME", '"web"\n', "name: web"),
        ("SMEG_PUBLIC_ENDPOINT", "[2001:db8::1]:51801", 'publicEndpoint: "[2001:db8::1]:51801"'),
        ("SMEG_PUBLIC_ENDPOINT", "[2001:db8::1]:1, 192.0.2.1,", 'publicEndpoint: ["[2001:db8::1]:1", 192.0.2.1]'),
        ("SMEG_IMPORT_ROUTES", "!10.0.0.0/8", 'importRoutes: "!10.0.0.0/8"'),
        ("SMEG_IMPORT_ROUTES", "none", "importRoutes: none"),
        ("SMEG_SERVICES", "- http:80\n- dns:53/udp\n", "services: [http:80, dns:53/udp]"),
        ("SMEG_POST_UP", "/bin/echo a,b # c: d", 'postUp: "/bin/echo a,b # c: d"'),
        ("SMEG_SERVICES", "'http:80, ssh:22'", "services: [http:80, ssh:22]"),
        ("SMEG_SHARE", '"10.1.0.0/24,10.2.0.0/24"', "share: [10.1.0.0/24, 10.2.0.0/24]"),
        ("SMEG_POST_UP", '"/bin/echo a,b"', "postUp: /bin/echo a,b"),
        ("SMEG_EXIT_USE", "0", "exitUse: off"),
        ("SMEG_EXIT_USE", '"1"', "exitUse: any"),
        ("SMEG_EXIT_USE", "Disabled", "exitUse: off"),
        ("SMEG_EXIT_USE", "None", ""),
        ("SMEG_EXIT_USE", "null", ""),
        ("SMEG_ALIAS", "None", ""),
        ("SMEG_MTU", "", ""),
        ("SMEG_DNS_PORT", "tcp://10.96.0.10:53", ""),
    ],
)
def test_a_value_is_read_as_people_and_orchestrators_write_it(variable: str, value: str, line: str) -> None:
    assert read(**{variable: value}) == parse(line, "node.yaml")


def test_a_variable_replaces_only_its_own_key_in_the_file() -> None:
    config = with_variables(parse("mtu: 1300\nrole: peer", "node.yaml"), {"SMEG_ROLE": "client"})
    assert (config.mtu, config.role) == (1300, "client")


def test_all_mistakes_are_reported_with_their_variables() -> None:
    with pytest.raises(LocalError) as caught:
        read(**{key.variable: WRONG[key.name] for key in KEYS})
    assert [line.split(": ")[0] for line in caught.value.problem.message.splitlines()] == [key.variable for key in KEYS]


def test_a_token_is_never_shown_even_in_the_wrong_variable() -> None:
    token = "smeg1." + "secret" * 50
    assert "secret" not in repr(read(SMEG_TOKEN=token))
    with pytest.raises(LocalError, match="SMEG_TOKEN_FILE: is a token itself") as caught:
        read(SMEG_TOKEN_FILE=token)
    assert "secret" not in str(caught.value)


def test_the_variables_of_hooks_are_not_read() -> None:
    of_hooks = set(re.findall(r"SMEG_[A-Z_]+", (Path(__file__).parents[2] / "docs/guides/firewall.md").read_text()))
    assert of_hooks >= {"SMEG_MESH", "SMEG_NODE"}
    assert not of_hooks & {TOKEN_VARIABLE, *(key.variable for key in KEYS)}
    assert misspelt_variable_warnings(dict.fromkeys(of_hooks, "x")) == []


@pytest.mark.parametrize("value", ["10.1.0.0/24 10.2.0.0/24", "10.1.0.0/24;10.2.0.0/24"])
def test_a_list_without_commas_is_refused_with_the_remedy(value: str) -> None:
    with pytest.raises(LocalError, match=r"SMEG_SHARE: .*separate the values by commas"):
        read(SMEG_SHARE=value)


@pytest.mark.parametrize(
    ("variable", "value", "meant"),
    [
        ("SMEG_TOKENFILE", "/token", "SMEG_TOKEN_FILE"),
        ("SMEG_TOKEN_PATH", "/token", "SMEG_TOKEN_FILE"),
        ("SMEG_TOKEM", "", "SMEG_TOKEN"),
        ("SMEG_JOIN", "smeg1.secret", "SMEG_TOKEN"),
        ("SMEG_NMAE", "web", "SMEG_NAME"),
    ],
)
def test_a_misspelt_variable_is_pointed_out(variable: str, value: str, meant: str) -> None:
    (remark,) = misspelt_variable_warnings({variable: value, "SMEG_SERVICE_HOST": "10.96.0.1"})
    assert remark == f"{variable} is not a variable of smeg-node (did you mean {meant}?)"
