"""Schemathesis sends requests through the API to a real daemon: some that the API's description allows, and some that
it does not allow.

No answer may be a failure of the service, and each must match the description in status, type and form. Operations that
never end, or whose effects would end the test, have tests of their own.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import schemathesis
from hypothesis import HealthCheck, given, settings
from schemathesis import GenerationMode
from schemathesis.checks import CHECKS as REGISTERED
from schemathesis.config import SchemathesisConfig
from schemathesis.core.result import Ok

from smeg.api.app import make_app
from smeg.api.daemon import Daemon
from tests.api.api_service import Service, api_service
from tests.helpers.loopback import daemon_factory

pytestmark = pytest.mark.slow
EXAMPLES = 4
"""The number of valid requests, and of invalid ones, for an operation that has parameters or a body."""
TESTED_ELSEWHERE = {"leave_mesh", "make_code", "notify_add", "offer", "ping", "rotate_key", "stream", "use"}
"""`notify_add` would make the daemon connect to a generated URL."""
OWN_SYNTAX = {
    "accept_domain", "add_name", "ask_for_ipv4", "decline_domain", "forward_domain", "remove_name",
    "add_service_address", "check_guest", "check_name", "check_share", "stranded_records", "restore_rules", "bridge_on",
    "add_device", "allowed", "apply_rules", "check_configuration", "convergence", "delete_device", "evicted", "grant",
    "invite", "join_mesh", "new_mesh", "old_create", "old_join", "put_alias", "put_description", "query",
    "device_add", "device_renew", "disable_device", "draft_rules", "enable_device", "extend_owner",
    "forget", "remove_admin", "rename", "revoke", "set_service", "share", "targets", "unshare", "use_none",
    "check_rules", "diff_rules", "setup_apply", "setup_diff",
}  # fmt: skip
"""Operations with values in a syntax of their own, such as durations. A schema cannot describe everything that is wrong
in these."""

# This includes 413: a text that is longer than its schema allows may make the whole body too long.
REJECTED = {"expected-statuses": ["4xx", "5xx"]}
CONFIG = SchemathesisConfig.from_dict({"checks": {"negative_data_rejection": REJECTED}})
SCHEMA = schemathesis.openapi.from_dict(make_app(Daemon(Path("/nowhere"))).openapi(), config=CONFIG)
CHECKS = {check.__name__: check for check in REGISTERED.get_all()}
OPERATIONS = {
    operation.definition.raw["operationId"]: operation
    for operation in (result.ok() for result in SCHEMA.get_all_operations() if isinstance(result, Ok))
    if operation.definition.raw["operationId"] not in TESTED_ELSEWHERE
}


@pytest.fixture(scope="module")
def api(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    folder = tmp_path_factory.mktemp("schema")
    with daemon_factory() as make:
        daemon = make(folder / "d0")
        daemon.start()
        daemon.ask("new-mesh", name="paris")
        with api_service(daemon.socket) as service:
            yield service


def inputs(name: str) -> str:
    """The description of the parameters and the body of an operation."""
    described = OPERATIONS[name].definition.raw
    return repr([described.get("parameters"), described.get("requestBody")])


ONE_FOR_EACH_INPUT = sorted({inputs(name): name for name in sorted(OPERATIONS)}.values())
"""An invalid request is rejected before its operation runs, so one of the operations with equal inputs is enough."""


@pytest.mark.parametrize(
    ("name", "mode"),
    [pytest.param(name, GenerationMode.POSITIVE, id=f"{name}-valid") for name in sorted(OPERATIONS)]
    + [
        pytest.param(name, GenerationMode.NEGATIVE, id=f"{name}-invalid", marks=pytest.mark.long)
        for name in ONE_FOR_EACH_INPUT
    ],
)
def test_every_answer_is_as_described(name: str, mode: GenerationMode, api: Service) -> None:
    operation = OPERATIONS[name]
    # Many wrong tokens in a short time lead to another answer, so `ignored_auth` is left out. A schema cannot describe
    # every limit, so `positive_data_acceptance` is left out for some operations.
    excluded = [CHECKS["ignored_auth"], *([CHECKS["positive_data_acceptance"]] if name in OWN_SYNTAX else [])]

    parameters = {each["name"] for each in operation.definition.raw.get("parameters", ())}
    has_input = bool(parameters - {"mesh"}) or "requestBody" in operation.definition.raw
    is_valid = mode is GenerationMode.POSITIVE
    # With a random name of a mesh, every answer would be an error.
    fixed = {"path_parameters": {"mesh": "paris"}} if is_valid and "{mesh}" in operation.path else {}

    @settings(
        max_examples=1 if is_valid and not has_input else EXAMPLES,
        suppress_health_check=list(HealthCheck),
        database=None,
    )
    @given(operation.as_strategy(generation_mode=mode, **fixed))
    def send(case: Any) -> None:
        if is_valid and isinstance(case.body, dict) and "endpoint" in case.body:
            # A random host name would be looked up at this machine's DNS server.
            case.body["endpoint"] = "192.0.2.1"
        token = {"Authorization": f"Bearer {api.token}"}
        case.call_and_validate(base_url=api.url, headers=token, excluded_checks=excluded)

    send()
