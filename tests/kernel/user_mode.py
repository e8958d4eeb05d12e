"""A guest that is an ordinary process: Debian's User-Mode Linux. It has one processor.

Debian builds it without WireGuard and without some parts of nftables. These are modules, so they are built once, from
the source of the same version. As a program, this file builds them, and fails if it cannot.
"""

import os
import shutil
import sys
from pathlib import Path

from tests.helpers.cache import cached
from tests.kernel import debian
from tests.kernel.debian import NoGuestError, run
from tests.kernel.guest import INIT, MEMORY_MIB, Boot

_TOOLS = {"gcc": "gcc", "make": "make", "flex": "flex", "bison": "bison", "bc": "bc", "xz": "xz-utils"}
_SWITCHED_ON = ("NF_TABLES_INET", "NF_TABLES_IPV4", "NF_TABLES_IPV6", "NF_TABLES_NETDEV", "DEBUG_INFO_NONE")
_AS_MODULES = (
    "WIREGUARD", "NFT_NAT", "NFT_FIB_IPV4", "NFT_FIB_IPV6", "NFT_FIB_INET", "NFT_FIB_NETDEV", "NFT_FWD_NETDEV",
    "NF_DUP_NETDEV",
)  # fmt: skip
_MODULES = {
    "drivers/net/wireguard": "wireguard",
    "lib/crypto": "libchacha20poly1305 libcurve25519 libcurve25519-generic",
    "net/netfilter": "nf_tables nf_nat nf_dup_netdev nft_nat nft_chain_nat nft_masq nft_redir nft_ct nft_fwd_netdev"
    " nft_reject nft_reject_inet nft_fib nft_fib_inet nft_fib_netdev",
    "net/ipv4/netfilter": "nft_fib_ipv4 nft_reject_ipv4",
    "net/ipv6/netfilter": "nft_fib_ipv6 nft_reject_ipv6",
}
"""By folder, the modules that are missing or that these options change."""
_UNUSED_SOURCE = ("*/drivers/gpu/*.[ch]", "*/boot/dts", "*/sound/*.[ch]", "*/drivers/net/ethernet/*.[ch]", "*.rst")
_KERNEL = "usr/bin/linux.uml"


def user_mode(*, quick_clock: bool, processor: int) -> Boot:
    """Each system call goes from a process to the kernel and back, which is quicker on one `processor` of the host.
    Raises `NoGuestError`."""
    debian.require({"modprobe": "kmod"})
    built = cached("user-mode-linux", [repr((_SWITCHED_ON, _AS_MODULES, _MODULES))], _build)
    libraries = ("large_xsave", "quick_clock") if quick_clock else ("large_xsave",)
    preloaded = ":".join(str(_library(name)) for name in libraries)

    def boot(exchange: Path, build: Path) -> list[str]:
        # The guest's memory is a file in TMPDIR.
        process = ["taskset", "--cpu-list", str(processor), "env", "TMPDIR=/dev/shm", f"LD_PRELOAD={preloaded}"]
        machine = [f"mem={MEMORY_MIB}M", f"uml_dir={exchange}", "con=null", "ssl=null", "con0=null,fd:1"]
        root = ["root=/dev/root", "rootfstype=hostfs", "rootflags=/", "ro", f"init={INIT}"]
        variables = [f"MODULES={built}", f"EXCHANGE={exchange}", f"BUILD={build}", "SHARE=hostfs"]
        return [*process, str(built / _KERNEL), *machine, *root, *variables]

    return boot


def _build(folder: Path) -> None:
    debian.require(_TOOLS)
    debian.update_lists()
    if not debian.versions("user-mode-linux"):
        raise NoGuestError("apt has no package user-mode-linux")
    debian.unpack("user-mode-linux", folder)
    release = run(folder / _KERNEL, "--version").strip()
    source = _fetch_source(release, folder / "source")
    print(f"Building modules for User-Mode Linux {release}. This is done once, and takes minutes.", file=sys.stderr)
    (source / ".config").write_text(run(folder / _KERNEL, "--showconfig"))
    options = [word for name in _SWITCHED_ON for word in ("--enable", name)]
    options += [word for name in _AS_MODULES for word in ("--module", name)]
    run(source / "scripts/config", *options, "--disable", "DEBUG_INFO_DWARF_TOOLCHAIN_DEFAULT", folder=source)
    make = ["make", "ARCH=um", f"--jobs={len(os.sched_getaffinity(0))}"]
    run(*make, "olddefconfig", folder=source)
    run(*make, "modules_prepare", folder=source)
    modules = [f"{place}/{name}.ko" for place, names in _MODULES.items() for name in names.split()]
    # The kernel is not built, so its symbols are unknown to the linker of the modules.
    run(*make, "KBUILD_MODPOST_WARN=1", *modules, folder=source)
    (folder / "lib").mkdir()
    installed = (folder / "usr/lib/uml/modules").rename(folder / "lib/modules")
    run("cp", "--parents", *modules, installed / release / "kernel", folder=source)
    run("depmod", "--basedir", folder, release)
    shutil.rmtree(source)


def _fetch_source(release: str, folder: Path) -> Path:
    package = f"linux-source-{'.'.join(release.split('.')[:2])}"
    offered = debian.versions(package)
    version = next((each for each in offered if each.startswith(f"{release}-")), None)
    if version is None:
        raise NoGuestError(f"its modules need {package} {release}, and apt has {', '.join(offered) or 'no version'}")
    folder.mkdir()
    debian.unpack(f"{package}={version}", folder)
    left_out = [f"--exclude={pattern}" for pattern in _UNUSED_SOURCE]
    run("tar", "--extract", f"--file=usr/src/{package}.tar.xz", "--strip-components=1", *left_out, folder=folder)
    return folder


def _library(name: str) -> Path:
    """Compile the C file of this name, beside this file."""
    source = Path(__file__).with_name(f"{name}.c")

    def build(folder: Path) -> None:
        # The guest calls these functions on small stacks, which have no room for resolving a symbol.
        run("gcc", "-O2", "-shared", "-fPIC", "-Wl,-z,now", "-o", folder / f"{name}.so", source)

    return cached(name, [source.read_bytes()], build) / f"{name}.so"


if __name__ == "__main__":
    try:
        user_mode(quick_clock=True, processor=0)
    except NoGuestError as error:
        sys.exit(f"User-Mode Linux cannot be used: {error}")
