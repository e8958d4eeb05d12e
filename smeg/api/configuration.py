"""Operations on the text of a configuration file. They need no daemon, read no file and change nothing."""

from __future__ import annotations

from fastapi import APIRouter, Response

from smeg.api import bodies
from smeg.api import models as m
from smeg.api.daemon import DaemonParam
from smeg.api.responses import json
from smeg.cli.configuring import checked, default_config
from smeg.config.writing import commented
from smeg.edges.serving.known_meshes import known_meshes

router = APIRouter()


@router.get("/configuration", response_model=m.Configuration)
def configuration() -> Response:
    """A configuration file of smeg-node with every key explained, all of it commented out."""
    return json({"configuration": commented(default_config())})


@router.post("/configuration/check", response_model=m.Checked)
def check_configuration(daemon: DaemonParam, body: bodies.ConfigurationText) -> Response:
    """The settings in a configuration file, or all its mistakes. A file of the predecessor is translated."""
    return json(checked(body.text, "text", known_meshes(daemon.socket)))
