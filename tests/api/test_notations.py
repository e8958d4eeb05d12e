"""Requests as people and programs write them. Each one means the same as its clean form, or is refused with the
reason."""

from __future__ import annotations

from typing import Any

import pytest
from pydantic import BaseModel, ValidationError

from smeg.api import bodies

SAME: list[tuple[type[BaseModel], dict[str, Any], dict[str, Any]]] = [
    (bodies.ServiceHere, {"port": "443"}, {"port": 443}),
    (bodies.ServiceHere, {"port": "0443\n"}, {"port": 443}),
    (bodies.ServiceHere, {"port": 443.0}, {"port": 443}),
    (bodies.Inviting, {"uses": "2", "exit": "true"}, {"uses": 2, "exit": True}),
    (bodies.Inviting, {"expires": "24h"}, {"expires": 86400}),
    (bodies.Inviting, {"expires": "1h30m"}, {"expires": 5400}),
    (bodies.Inviting, {"role": "Client "}, {"role": "client"}),
    (bodies.Inviting, {"expires": "600"}, {"expires": 600}),
    (bodies.Inviting, {"prefixes": ["2001:DB8::/32 "]}, {"prefixes": ["2001:db8::/32"]}),
    (bodies.NewDevice, {"name": "Phone\n", "expires": "30 days"}, {"name": "phone", "expires": 2592000}),
    (bodies.NewMesh, {"name": "Paris"}, {"name": "paris"}),
    (bodies.NewMesh, {"name": "Zürich"}, {"name": "xn--zrich-kva"}),
    (bodies.Alias, {"alias": "\n"}, {"alias": ""}),
    (bodies.Evicting, {"node": "tokyo\n"}, {"node": "tokyo"}),
    (bodies.Joining, {"token": '"smeg1.AAAA"\n'}, {"token": "smeg1.AAAA"}),
]
REFUSED: list[tuple[type[BaseModel], dict[str, Any], str]] = [
    (bodies.ServiceHere, {"port": "https"}, "'https' is not a whole number"),
    (bodies.ServiceHere, {"port": "70000"}, "less than or equal to 65535"),
    (bodies.ServiceHere, {"port": True}, "valid integer"),
    (bodies.Inviting, {"expires": "1:30"}, "write 1m30s or 1h30m"),
    (bodies.Inviting, {"exit": 1}, "valid boolean"),
    (bodies.Inviting, {"prefixes": ["2001:db8::"]}, "has no length"),
    (bodies.Granting, {"node": "web", "tags": ["tag:server"]}, "did you mean server?"),
    (bodies.NewMesh, {"name": "my büro"}, "did you mean my-büro?"),
    (bodies.NewMesh, {"name": "paris", "more": 1}, "not permitted"),
]


@pytest.mark.parametrize(("model", "written", "meant"), SAME)
def test_a_request_means_what_its_clean_form_means(
    model: type[BaseModel], written: dict[str, Any], meant: dict[str, Any]
) -> None:
    assert model.model_validate(written) == model.model_validate(meant)


@pytest.mark.parametrize(("model", "written", "said"), REFUSED)
def test_a_request_that_is_not_clear_is_refused_with_the_cause(
    model: type[BaseModel], written: dict[str, Any], said: str
) -> None:
    with pytest.raises(ValidationError, match=said.replace("?", r"\?")):
        model.model_validate(written)
