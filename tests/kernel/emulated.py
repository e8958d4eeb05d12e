"""A guest in QEMU, with Debian's usual kernel. It needs no source and no compiler, but about ten times the processor
time of User-Mode Linux, and it has only the real clock."""

import re
import shutil
from pathlib import Path

from tests.helpers.cache import cached
from tests.kernel import debian
from tests.kernel.debian import NoGuestError, run
from tests.kernel.guest import INIT, MEMORY_MIB, Boot

PATIENCE = 8
"""The factor by which the tests' limits are stretched in this guest."""
_EARLY_MODULES = ("virtio_pci", "9pnet_virtio", "9p")
"""The modules that the guest needs to see the host's files."""
_EARLY_INIT = """#!/busybox sh
for module in /modules/*; do /busybox insmod "$module"; done
/busybox mount -t 9p -o trans=virtio,msize=512000,cache=loose,ro host /host
exec /busybox switch_root /host "$INIT"
"""


def emulated() -> Boot:
    """Raises `NoGuestError`."""
    debian.require({"qemu-system-x86_64": "qemu-system-x86", "modprobe": "kmod"})
    built = cached("emulated-linux", [_EARLY_INIT, *_EARLY_MODULES], _build)
    (kernel,) = built.glob("boot/vmlinuz-*")

    def boot(exchange: Path, build: Path) -> list[str]:
        machine = ["-accel", "tcg", "-cpu", "max", "-m", str(MEMORY_MIB), "-nodefaults", "-no-reboot"]
        folders = {"host": "/,readonly=on", "exchange": exchange, "build": build}
        shared = [f"local,mount_tag={tag},security_model=none,multidevs=remap,path={at}" for tag, at in folders.items()]
        variables = f"INIT={INIT} MODULES={built} EXCHANGE={exchange} BUILD={build} SHARE=9p"
        return [
            *("qemu-system-x86_64", *machine, "-display", "none", "-serial", "stdio"),
            *(word for each in shared for word in ("-virtfs", each)),
            *("-kernel", str(kernel), "-initrd", str(built / "initrd")),
            *("-append", f"console=ttyS0 quiet panic=-1 {variables}"),
        ]

    return boot


def _build(folder: Path) -> None:
    debian.update_lists()
    package = re.search(r"Depends: (linux-image-\S+)", run("apt-cache", "depends", "linux-image-amd64"))
    if package is None:
        raise NoGuestError("apt has no package linux-image-amd64")
    debian.unpack(package[1], folder)
    if not (folder / "lib").exists():
        (folder / "lib").symlink_to("usr/lib")
    (release,) = (each.name for each in folder.glob("lib/modules/*"))
    run("depmod", "--basedir", folder, release)

    early = folder / "early"
    for name in ("busybox-static", "early/host", "early/modules"):
        (folder / name).mkdir(parents=True)
    debian.unpack("busybox-static", folder / "busybox-static")
    shutil.copy(next(folder.glob("busybox-static/**/bin/busybox")), early)
    needed = run("modprobe", "--dirname", folder, "--set-version", release, "--show-depends", "--all", *_EARLY_MODULES)
    for order, module in enumerate(dict.fromkeys(re.findall(r"^insmod (\S+)", needed, re.MULTILINE))):
        shutil.copy(module, early / f"modules/{order:02}-{Path(module).name}")
    (early / "init").write_text(_EARLY_INIT)
    (early / "init").chmod(0o755)
    run("sh", "-c", "find . | ./busybox cpio -o -H newc >../initrd", folder=early)
