#!/bin/sh
# Checks that this machine has what a target of the Makefile needs. As root on Debian it installs the missing packages.
# Elsewhere it names them, and fails.
#
#   needs.sh programs COMMAND:PACKAGE...  these commands
#   needs.sh python PYTHON                a Python that can install smegmesh, and a compiler if a package has no wheel
#   needs.sh kernel-wireguard             WireGuard in the kernel; this only sets the exit status
#
# With --list as the first argument, it installs nothing, and prints lines for `from-source.sh check`.
set -eu

install_packages() {
  [ $# != 0 ] || return 0
  if [ $only_list = yes ] && command -v apt-get >/dev/null; then
    printf 'will_install=%s\n' "$@"
  elif [ $only_list = yes ]; then
    echo "missing=these Debian packages, or their equivalents, are not installed: $*"
  elif [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    echo "Installing $* with apt ..."
    sh "$(dirname "$0")/install.sh" apt-install "$@"
  else
    echo "These Debian packages, or their equivalents, are missing: $*" >&2
    echo "To install them on Debian: sudo apt-get install $*" >&2
    exit 1
  fi
}

need_programs() {
  # shellcheck disable=SC2046
  install_packages $(for pair; do command -v "${pair%%:*}" >/dev/null || echo "${pair#*:}"; done | sort -u)
}

python_says() { $python -c "import platform, sys, sysconfig; print($1)"; }
python_package() { python_says '"python%d.%d" % sys.version_info[:2]'; }
has_header() { echo "#include <$1>" | cc -E - >/dev/null 2>&1; }

need_python() {
  command -v "${python%% *}" >/dev/null || install_packages python3 python3-venv
  if [ "$(python_says 'sys.version_info >= (3, 11)')" != True ]; then
    echo "smegmesh needs Python 3.11 or later, and $python is $($python --version 2>&1)." >&2
    echo "Install a newer one (on Ubuntu 22.04: sudo apt-get install python3.11), and run make with PYTHON=python3.11" >&2
    exit 1
  fi
  # A Python without ensurepip would make an environment without pip.
  $python -c 'import ensurepip, venv' 2>/dev/null || install_packages "$(python_package)-venv"
}

# pip compiles the packages that have no wheel: immutables after Python 3.13, and for processors other than 64-bit x86
# and arm also cffi, PyNaCl, PyYAML and pyzmq.
need_compiler() {
  rare_processor=$(python_says 'sys.maxsize < 2**32 or platform.machine() not in ("x86_64", "aarch64")')
  compiles=no
  if [ "$rare_processor" = True ] || [ "$(python_says 'sys.version_info >= (3, 14)')" = True ]; then
    compiles=yes
    has_header stdio.h || set -- gcc libc6-dev
    [ -e "$(python_says 'sysconfig.get_path("include")')/Python.h" ] || set -- "$@" "$(python_package)-dev"
  fi
  if [ "$rare_processor" = True ]; then
    command -v c++ >/dev/null || set -- "$@" g++
    command -v pkg-config >/dev/null || set -- "$@" pkg-config
    has_header ffi.h || set -- "$@" libffi-dev
    has_header zmq.h || set -- "$@" libzmq3-dev
  fi
  if [ $only_list = yes ]; then
    echo "compiles=$compiles"
  elif [ $compiles = yes ]; then
    echo "Some Python packages have to be compiled for this Python or this processor, which can take long."
  fi
  install_packages "$@"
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
    python=$*
    need_python
    need_compiler
    ;;
  kernel-wireguard) has_kernel_wireguard ;;
  *) echo "needs.sh: unknown command: $what" >&2 && exit 2 ;;
esac
