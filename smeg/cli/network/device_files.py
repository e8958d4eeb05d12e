"""Does the work of `smeg-cli device add` and `renew`: issues a device's WireGuard files, and writes or prints them."""

import os
import shlex
import sys
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import TypedDict

import click
import msgspec

from smeg.cli.output import local_time
from smeg.cli.program import report
from smeg.cli.qr import print_qr_code
from smeg.cli.reach import report_reach
from smeg.cli.settings import CliSettings
from smeg.client.device_file_names import MAX_TUNNEL_NAME, SPARE_SUFFIX, is_valid_file_name
from smeg.client.devices import NewFiles, new_device
from smeg.commands.devices import (
    DeviceOptions,
    PreparedMove,
)
from smeg.commands.values import NEVER
from smeg.edges.system.user_files import PRIVATE, new_file


class FileValues(TypedDict):
    """The values of MESH, NAME and the options that both commands have."""

    mesh: str
    name: str
    output: Path | None
    qr: bool
    exit: bool | None
    networks: tuple[str, ...]
    endpoint: str | None
    mtu: int | None
    dns: tuple[str, ...]
    failover: str | None
    spare: str | None
    tags: tuple[str, ...]
    owner: str | None
    public_key: str | None
    expires: int | None


def issue_files(
    settings: CliSettings,
    values: FileValues,
    *,
    is_renewal: bool,
    peer: str | None = None,
    lasts: int | None = None,
    reach: list[str] | None = None,
    move: PreparedMove | None = None,
) -> None:
    """Add or renew a device, and write or print its files. If that output fails, a new device is removed again."""
    output, qr, public_key = values["output"], values["qr"], values["public_key"]
    options = _device_options(values, peer)
    if lasts == NEVER:
        options["never_expires"] = True
        lasts = None
    has_spare = bool(options.get("spare"))
    is_text_output = settings.machine_format is None
    prints_files = output is None and is_text_output
    as_qr = _choose_qr(qr=qr, prints_files=prints_files, has_private_key=public_key is None, has_spare=has_spare)
    paths = _output_paths(output, has_spare)
    shown_warnings: list[str] = []

    def warn(warnings: list[str]) -> None:
        if is_text_output:
            shown_warnings.extend(warnings)
            _warn_and_confirm(warnings, may_prompt=as_qr)

    with ExitStack() as stack:
        # Create the files first, so that an unwritable path fails before the daemon changes anything.
        writers = [stack.enter_context(new_file(path, PRIVATE)) for path in paths]
        issuing = new_device(settings.ask, options, public_key, is_renewal, warn, lasts, reach=reach, move=move)
        files = stack.enter_context(issuing)
        for write, text in zip(writers, _texts_by_heading(files).values(), strict=False):
            write(text)
        settings.show(_json_result(files, paths), lambda _: _print_files(files, paths, as_qr))
        sys.stdout.flush()
        if is_text_output:
            # These come last, because a QR code would scroll them out of the window.
            for remark in files["remarks"]:
                if remark not in shown_warnings:
                    label = "warning" if remark in files["warnings"] else "note"
                    report(label, remark)

    if is_text_output:
        _report_issued(files, options["mesh"], is_renewal)
        if reach:
            report_reach(values["owner"], reach)
        _show_import_hints(files, options["mesh"], paths, as_qr)


def _report_issued(files: NewFiles, mesh: str, is_renewal: bool) -> None:
    if is_renewal:
        outcome = f"{files['name']} has a new key, and its old file no longer works; it is {files['dns_name']}"
    else:
        outcome = f"{files['name']} is now in {mesh} as {files['dns_name']}"
    report("done", f"{outcome}, at {files['ipv4']} and {files['address']}")
    if ends := files.get("ends"):
        report("note", f"the access ends on {local_time(ends)}; `smeg-cli grant NODE --lasts DURATION` extends it")


def _choose_qr(*, qr: bool, prints_files: bool, has_private_key: bool, has_spare: bool) -> bool:
    """Whether to show QR codes: with --qr, or by default on a terminal. Raises `UsageError` for conflicting options."""
    if qr and not has_private_key:
        reason = "the WireGuard apps cannot import a QR code without a private key"
        raise click.UsageError(f"{reason}: leave out --qr or --public-key")
    if has_spare and prints_files and not (qr or sys.stdout.isatty()):
        reason = "a spare peer means two files, which do not fit into one pipe"
        raise click.UsageError(f"{reason}: add --output FILE or --qr")
    return qr or (prints_files and has_private_key and sys.stdout.isatty())


def _device_options(values: FileValues, peer: str | None) -> DeviceOptions:
    """The values that have the name of a field. Options that were not given are dropped."""
    fields = {**values, "peer": peer}
    if values["expires"] == NEVER:
        fields |= {"expires": None, "never_expires": True}
    given = {name: value for name, value in fields.items() if value not in (None, ())}
    return msgspec.convert(given, DeviceOptions)


def _warn_and_confirm(warnings: list[str], may_prompt: bool) -> None:
    """Print the warnings. Ask only a user who waits for a QR code, so that scripts that write files do not hang."""
    for warning in warnings:
        report("warning", warning)
    if may_prompt and all(os.isatty(descriptor) for descriptor in (0, 1, 2)):
        click.confirm("Continue anyway?", abort=True, err=True)


def _output_paths(output: Path | None, has_spare: bool) -> list[Path]:
    """The files to write. The apps name a tunnel after its file, so the spare's name is cut to their length limit."""
    if output is None:
        return []
    short_stem = output.stem[: MAX_TUNNEL_NAME - len(SPARE_SUFFIX)]
    spare = output.parent / f"{short_stem}{SPARE_SUFFIX}{output.suffix}"
    return [output, spare] if has_spare else [output]


def _texts_by_heading(files: NewFiles) -> dict[str, str]:
    texts = {f"the main tunnel, via {files['via']}": files["configuration"]}
    if "spare_configuration" in files:
        texts[f"the spare tunnel, via {files['spare']}"] = files["spare_configuration"]
    return texts


def _json_result(files: NewFiles, paths: list[Path]) -> Mapping[str, object]:
    """The result for --json. Written files are given by path, so that their private key is not printed."""
    if not paths:
        return dict(files)
    result = {field: value for field, value in files.items() if not field.endswith("configuration")}
    for field, path in zip(("file", "spare_file"), paths, strict=False):
        result[field] = str(path)
    return result


def _print_files(files: NewFiles, paths: list[Path], as_qr: bool) -> None:
    """Print the files as QR codes or, unless they were written to `paths`, as text."""
    if paths and not as_qr:
        return
    texts = _texts_by_heading(files)
    for number, (heading, text) in enumerate(texts.items(), 1):
        if len(texts) > 1:
            report(f"{number} of {len(texts)}", heading)
        if as_qr:
            print_qr_code(text)
        else:
            click.echo(text, nl=False)


def _show_import_hints(files: NewFiles, mesh: str, paths: list[Path], as_qr: bool) -> None:
    for path, heading in zip(paths, _texts_by_heading(files), strict=False):
        report("note", f"{path} is {heading}" if len(paths) > 1 else f"its file is {path}")
    if paths and not is_valid_file_name(paths[0].name):
        advice = f"rename the file to {files['file_name']}"
        report("warning", f"the apps may refuse the name {paths[0].name} for a tunnel: {advice}")
    if not files["has_private_key"]:
        report("hint", "the private key is missing: in the app, paste the other lines below the device's PrivateKey")
    elif as_qr:
        report("hint", "scan this with the WireGuard app; keep it secret, because it has the private key")
        if not paths:
            command = shlex.join(["smeg-cli", "device", "renew", mesh, files["name"], "--output", files["file_name"]])
            report("hint", f"for a Mac or PC, replace the code with a file: `{command}`")
    elif paths:
        report("hint", "import this into the WireGuard app, and delete it here, because it has the private key")
