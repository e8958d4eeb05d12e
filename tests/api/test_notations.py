"""Requests as people and programs write them. Each one means the same as its clean form, or is refused with the
reason."""

from __future__ import annotations

from typing import Any

import pytest
from pydantic import BaseModel, ValidationError

from smeg.api.bodies import Granting, Inviting
from smeg.api.devices import NewDevice
from smeg.api.members import Evicting
from smeg.api.meshes import Joining, NewMesh
from smeg.api.profile import Alias, ServiceHere

SAME: list[tuple[type[BaseModel], dict[str, Any], dict[str, Any]]] = [
    (ServiceHere, {"port": "443"}, {"port": 443}),
    (ServiceHere, {"port": "0443\n"}, {"port": 443}),
    (ServiceHere, {"port": 443.0}, {"port": 443}),
    (Inviting, {"uses": "2", "exit": "true"}, {"uses": 2, "exit": True}),
    (Inviting, {"expires": "24h"}, {"expires": 86400}),
    (Inviting, {"expires": "1h30m"}, {"expires": 5400}),
    (Inviting, {"role": "Client "}, {"role": "client"}),
    (Inviting, {"expires": "600"}, {"expires": 600}),
    (Inviting, {"prefixes": ["2001:DB8::/32 "]}, {"prefixes": ["2001:db8::/32"]}),
    (NewDevice, {"name": "Phone\n", "expires": "30 days"}, {"name": "phone", "expires": 2592000}),
    (NewMesh, {"name": "Paris"}, {"name": "paris"}),
    (NewMesh, {"name": "Zürich"}, {"name": "xn--zrich-kva"}),
    (Alias, {"alias": "\n"}, {"alias": ""}),
    (Evicting, {"node": "tokyo\n"}, {"node": "tokyo"}),
    (Joining, {"token": '"smeg1.AAAA"\n'}, {"token": "smeg1.AAAA"}),
]
REFUSED: list[tuple[type[BaseModel], dict[str, Any], str]] = [
    (ServiceHere, {"port": "https"}, "'https' is not a whole number"),
    (ServiceHere, {"port": "70000"}, "less than or equal to 65535"),
    (ServiceHere, {"port": True}, "valid integer"),
    (Inviting, {"expires": "1:30"}, "write 1m30s or 1h30m"),
    (Inviting, {"exit": 1}, "valid boolean"),
    (Inviting, {"prefixes": ["2001:db8::"]}, "has no length"),
    (Granting, {"node": "web", "tags": ["tag:server"]}, "did you mean server?"),
    (NewMesh, {"name": "my büro"}, "did you mean my-büro?"),
    (NewMesh, {"name": "paris", "more": 1}, "not permitted"),
]


@pytest.mark.parametrize(("model", "written", "meant"), SAME)
def test_a_request_means_what_its_clean_form_means(
    model: type[BaseModel], written: dict[str, Any], meant: dict[str, Any]
) -> None:
    assert model.model_validate(written) == model.model_validate(meant)


@pytest.mark.parametrize(("model", "written", "message"), REFUSED)
def test_a_request_that_is_not_clear_is_refused_with_the_cause(
    model: type[BaseModel], written: dict[str, Any], message: str
) -> None:
    with pytest.raises(ValidationError, match=message.replace("?", r"\?")):
        model.model_validate(written)
