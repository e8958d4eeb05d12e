#!/bin/sh
# Checks that this machine has what a target of the Makefile needs. As root with apt, it installs the missing packages.
# Otherwise it names the command that installs them, and fails. PACKAGE is Debian's name.
#
#   needs.sh programs COMMAND:PACKAGE...  these commands
#   needs.sh python [PYTHON]              a Python that can install smegmesh, and build tools for packages without a wheel
#   needs.sh kernel-wireguard             WireGuard in the kernel; this only sets the exit status
#   needs.sh pythons                      prints each Python on the PATH that has the version in .python-version
#   needs.sh no-python                    prints that there is none, and how to get one
#
# With --list as the first argument, it installs nothing, and prints lines for `from-source.sh check`.
set -eu

if [ "$(uname -s)" != Linux ]; then
  echo "smegmesh needs Linux, and this machine runs $(uname -s). Use a Linux machine or a virtual machine." >&2
  echo "Other systems join a mesh with the WireGuard app: see docs/guides/phones.md." >&2
  exit 1
fi

# shellcheck source=smeg/edges/packaging/package-names.sh
. "$(dirname "$0")/package-names.sh"
read -r python_version <"$(dirname "$0")/../../../.python-version"

# Prints a line for each step that gets these Debian packages on this machine.
remedies() {
  named='' unnamed=''
  for package; do
    name=$(local_name "$package")
    if [ -n "$name" ]; then
      case "$named " in *" $name "*) ;; *) named="$named $name" ;; esac
    elif [ "$package" = wireguard-go ]; then
      # Few distributions package it.
      [ -x .venv/bin/wireguard-go ] || echo "wireguard-go is missing; with Go 1.27 or later, run: make wireguard-go"
    else
      unnamed="$unnamed $package"
    fi
  done
  [ -z "$named" ] || echo "packages are missing; run: $(install_command "${named# }")"
  [ -z "$unnamed" ] || echo "packages are missing; install the equivalents of Debian's$unnamed"
}

install_packages() {
  [ $# != 0 ] || return 0
  if [ $only_list = yes ] && [ "$manager" = apt-get ]; then
    printf 'will_install=%s\n' "$@"
  elif [ $only_list = yes ]; then
    remedies "$@" | sed 's/^/missing=/'
  elif [ "$(id -u)" = 0 ] && [ "$manager" = apt-get ]; then
    echo "Installing $* with apt ..."
    sh "$(dirname "$0")/install.sh" apt-install "$@"
  else
    steps=$(remedies "$@")
    [ -n "$steps" ] || return 0
    echo "$steps" >&2
    exit 1
  fi
}

absent_programs() { for pair; do has "${pair%%:*}" || echo "${pair#*:}"; done | sort -u; }

need_programs() {
  # shellcheck disable=SC2046
  install_packages $(absent_programs "$@")
}

python_says() { $python -c "import platform, sys, sysconfig; print($1)"; }
python_package() { python_says '"python%d.%d" % sys.version_info[:2]'; }
has_header() { echo "#include <$1>" | cc -E - >/dev/null 2>&1; }

# A later Python is used only if it is named, because packages such as orjson get their wheels for it late.
pythons() (
  set -f
  IFS=:
  for folder in $PATH; do
    for each in "$folder/python$python_version" "$folder/python3"; do
      # A shim of pyenv exists even for a version that is not selected.
      case $("$each" --version 2>/dev/null) in "Python $python_version".*) echo "$each" ;; esac
    done
  done
)

# refuse_python REASON
refuse_python() {
  echo "smegmesh needs Python $python_version, and $1." >&2
  suitable=$(pythons | sed -n 1p)
  if [ -n "$suitable" ]; then
    echo "Run make with PYTHON=$suitable" >&2
  else
    echo "To get it: $(python_remedy "$python_version")" >&2
  fi
  exit 1
}

need_python() {
  [ -n "$python" ] || refuse_python "none is on the PATH"
  has "${python%% *}" || refuse_python "$python is not installed"
  found=$($python --version) || refuse_python "$python does not start"
  is_at_least "${found#Python }" "$python_version" || refuse_python "$python is $found"
}

# Prints x86_64, aarch64, armv7l or i686 if Python can use the wheels for one of these CPUs, or else `other`.
# A 32-bit system may run on a 64-bit kernel. Raspberry Pi OS has the same Python for ARMv6 and ARMv7.
python_platform() {
  case $(python_says 'platform.machine(), sys.maxsize > 2**32, sysconfig.get_config_var("MULTIARCH"), *platform.libc_ver()') in
    'x86_64 True '*) echo x86_64 ;;
    'aarch64 True '*) echo aarch64 ;;
    'armv'[78]'l False '*'hf glibc '* | 'aarch64 False '*'hf glibc '*) echo armv7l ;;
    'i686 False '*' glibc '* | 'x86_64 False i'*' glibc '*) echo i686 ;;
    *) echo other ;;
  esac
}

# Of the locked Rust packages without a wheel for this platform, prints the one that needs the newest Rust, and that
# version. This holds for cryptography==51.0.1, orjson==3.13.0 and pydantic-core==2.50.5.
rust_package() {
  case $platform in
    armv7l) is_at_least "$(python_says 'platform.libc_ver()[1]')" 2.31 || echo cryptography 1.85 ;;
    i686) echo cryptography 1.85 ;;
    other) echo orjson 1.95 ;;
  esac
}

# is_at_least VERSION MINIMUM
is_at_least() { [ "$(printf '%s\n' "$1" "$2" | sort -V | head -n 1)" = "$2" ]; }

# rust_of_apt [OPTION...] prints the version and the packages of apt's Rust. If that is older than $minimum, it takes
# Debian's newer rustc-web, which replaces rustc.
rust_of_apt() {
  found=''
  for suffix in '' -web; do
    version=$(LC_ALL=C apt-cache "$@" policy "rustc$suffix" | sed -n 's/^ *Candidate: \([0-9][0-9.]*\).*/\1/p')
    [ -z "$version" ] || found="$version cargo$suffix rustc$suffix"
    if is_at_least "$version" "$minimum"; then break; fi
  done
  echo "$found"
}

# The machine's lists may be old or empty. They stay as they are, and apt's hooks do not run.
rust_of_new_lists() (
  lists=$(mktemp -d -p /var/tmp)
  trap 'rm -rf "$lists"' EXIT
  mkdir "$lists/partial"
  echo '#clear APT::Update;' >"$lists/apt.conf"
  set -- -o Dir::State::Lists="$lists" -o Dir::Cache="$lists" -o Acquire::Languages=none -o APT::Sandbox::User="$(id -un)"
  timeout --verbose 120 apt-get -qq -c "$lists/apt.conf" "$@" update >&2 || true
  rust_of_apt "$@"
)

# need_rust PACKAGE VERSION adds Rust to $packages, or refuses if neither the machine nor apt has that version.
need_rust() {
  minimum=$2 installed=$(rustc --version 2>/dev/null | cut -d ' ' -f 2)
  if is_at_least "$installed" "$minimum" && has cargo; then return; fi
  offered=
  if [ "$manager" = apt-get ]; then
    offered=$(rust_of_apt -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=)
    is_at_least "${offered%% *}" "$minimum" || offered=$(rust_of_new_lists)
  fi
  if is_at_least "${offered%% *}" "$minimum"; then
    packages="$packages ${offered#* }"
    return
  fi
  problem="$1 has no wheel for this machine, and compiling it needs Rust $minimum or later with cargo"
  problem="$problem (installed: ${installed:-none}${offered:+, in apt: ${offered%% *}}); root can install it from https://rustup.rs"
  if [ $only_list = yes ]; then echo "missing=$problem"; else echo "$problem" >&2 && exit 1; fi
}

# On CPUs other than x86-64 and arm64, pip compiles the packages that have no wheel, such as cffi, msgspec, PyNaCl, PyYAML
# and pyzmq. Nothing is installed until it is known that all tools can be had.
need_build_tools() {
  platform=$(python_platform) packages='' compiles=no
  # A Python without ensurepip would make an environment without pip.
  $python -c 'import ensurepip, venv' 2>/dev/null || packages=$(python_package)-venv
  if [ "$platform" != x86_64 ] && [ "$platform" != aarch64 ]; then
    compiles=yes
    has_header stdio.h || packages="$packages gcc libc6-dev"
    [ -e "$(python_says 'sysconfig.get_path("include")')/Python.h" ] || packages="$packages $(python_package)-dev"
    packages="$packages $(absent_programs c++:g++ cmake:cmake make:make pkg-config:pkg-config)"
    has_header ffi.h || packages="$packages libffi-dev"
    has_header zmq.h || packages="$packages libzmq3-dev"
  fi
  rust=$(rust_package)
  if [ -n "$rust" ]; then
    need_rust "${rust% *}" "${rust#* }"
    has_header openssl/ssl.h || packages="$packages libssl-dev"
  fi
  if [ $only_list = yes ]; then
    echo "compiles=$compiles"
  elif [ $compiles = yes ]; then
    echo "Some Python packages have to be compiled for this processor, which can take long."
  fi
  # shellcheck disable=SC2086
  install_packages $packages
}

# The test runs in a new network namespace, so it leaves nothing behind.
has_kernel_wireguard() {
  [ "$(id -u)" = 0 ] || set -- --user --map-root-user
  unshare "$@" --net ip link add probe type wireguard 2>/dev/null
}

only_list=no
if [ "$1" = --list ]; then only_list=yes && shift; fi
what=$1
shift
case $what in
  programs) need_programs "$@" ;;
  python)
    python=${*:-$(pythons | sed -n 1p)}
    need_python
    need_build_tools
    ;;
  pythons) pythons ;;
  no-python) echo "Python $python_version is not installed outside the home folders: $(python_remedy "$python_version")" ;;
  kernel-wireguard) has_kernel_wireguard ;;
  *) echo "needs.sh: unknown command: $what" >&2 && exit 2 ;;
esac
