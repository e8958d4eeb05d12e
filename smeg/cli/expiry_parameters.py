"""Parses the options that say when access ends: `--lasts`, and `--expires` of a device."""

from __future__ import annotations

import re
import time
from datetime import datetime
from typing import Any

import click

from smeg.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.cli.parameters import Duration
from smeg.model.devices.device_list import NEVER


class Expiry(Duration):
    """A duration, or a value as `device list` prints it: a local time, or `never`, which is converted to `NEVER`."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        text = str(value).strip()
        if text.lower() == "never":
            return NEVER
        if re.match("[0-9]{4}-", text):
            try:
                seconds = round(datetime.fromisoformat(text).timestamp() - time.time())
            except ValueError:
                self.fail(f"{text!r} is not a time such as '2030-01-31 18:00'", param, ctx)
            if seconds < 1:
                self.fail(f"{text} is in the past", param, ctx)
            value = f"{seconds}s"
        return super().convert(value, param, ctx)


LASTS = Expiry(ADMIN_CERTIFICATE_LIFETIME)
lasts_option = click.option(
    "--lasts", type=LASTS, callback=lambda context, option, value: None if value == NEVER else value,
    help="End the access of new members after this time, counted from now, such as 30d, or on a date.",
)  # fmt: skip
