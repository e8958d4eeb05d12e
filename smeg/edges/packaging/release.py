"""Implements the command line behind `make release` and `make renew-locks`."""

import os
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from smeg.edges.packaging import locking, signing
from smeg.edges.packaging.folder import compile_modules, finalise, site_packages
from smeg.edges.packaging.packages import pack_tar, pack_with_nfpm
from smeg.edges.packaging.running import run_sources_script
from smeg.edges.packaging.runtime import runtime
from smeg.edges.packaging.tools import ARCHITECTURES, BUILD_HOST, Architecture, Tools

_MAX_MEGABYTES = 60
_FOLDER = click.Path(file_okay=False, resolve_path=True, path_type=Path)
_FILE = click.Path(exists=True, dir_okay=False, resolve_path=True, path_type=Path)


@click.group()
@click.option("--cache", type=_FOLDER, required=True, help="The folder that keeps the tools between builds.")
@click.pass_context
def main(context: click.Context, cache: Path) -> None:
    os.umask(0o022)
    context.obj = cache


@main.command()
@click.pass_obj
def renew_locks(cache: Path) -> None:
    """Lock the newest versions of everything that a release contains."""
    locking.renew_locks(cache)


@main.command()
@click.argument("output", type=_FOLDER)
@click.option(
    "--processor", "processors", type=click.Choice(list(ARCHITECTURES)), multiple=True, default=list(ARCHITECTURES)
)
@click.option("--key", type=_FILE, help="A secret OpenPGP key that signs the release.")
@click.option("--tar-only", is_flag=True, help="Build no .deb and no .rpm.")
@click.option("--quick", is_flag=True, help="Build only tar files, with light compression.")
@click.pass_obj
def build(
    cache: Path, output: Path, processors: tuple[str, ...], key: Path | None, tar_only: bool, quick: bool
) -> None:
    """Build the folders in OUTPUT/folders, and the files to publish in OUTPUT/release."""
    if key is not None:
        signing.check_key(key)
    click.echo("Preparing the tools ...")
    tools = Tools(cache)
    release = _recreate_folder(output / "release")
    for name in processors:
        click.echo(f"Building for {name} ...")
        folder = _recreate_folder(output / "folders" / name) / "smegmesh"
        _build_folder(tools, ARCHITECTURES[name], folder)
        pack_tar(folder, release, compression=1 if quick else 9)
        if not (quick or tar_only):
            click.echo(f"Packing the .deb and the .rpm for {name} ...")
            pack_with_nfpm(tools, folder, "deb", release, key)
            pack_with_nfpm(tools, folder, "rpm", release, key)
    for file in sorted(release.iterdir()):
        megabytes = file.stat().st_size / 1e6
        click.echo(f"{megabytes:5.1f} MB  {file}")
        if megabytes > _MAX_MEGABYTES and not quick:
            raise click.ClickException(f"{file.name} is larger than {_MAX_MEGABYTES} MB")
    signing.write_checksums(release)
    if key is not None:
        signing.sign(release, key)


def _recreate_folder(folder: Path) -> Path:
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir(parents=True)
    return folder


def _build_folder(tools: Tools, arch: Architecture, folder: Path) -> None:
    shutil.copytree(runtime(tools, arch), folder, symlinks=True)
    third_party = set(site_packages(folder).iterdir())
    # setup.py runs smeg-cli to write the manual page, so it needs the dependencies for the build host's CPU.
    host_packages = str(site_packages(runtime(tools, BUILD_HOST)))
    with TemporaryDirectory() as source_copy:
        run_sources_script("copy", source_copy)
        options = ["--no-deps", "--no-build-isolation", "--no-cache", "--offline"]
        tools.pip("install", *options, "--prefix", folder, source_copy, PYTHONPATH=host_packages)
    (folder / ".lock").unlink(missing_ok=True)
    compile_modules(tools.python, folder, *(set(site_packages(folder).iterdir()) - third_party))
    shutil.copy("LICENSE", folder)
    finalise(folder, arch.name, self_contained=True)


if __name__ == "__main__":
    main()
