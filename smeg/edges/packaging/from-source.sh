#!/bin/sh
# Builds smegmesh around a Python of this machine, from the sources in which this script lies.
#
#   from-source.sh install BUILD PREFIX [PYTHON]  is `make install`
#   from-source.sh deb BUILD [PYTHON]             is `make deb`
#   from-source.sh check                          prints what `build` would do, and what it lacks. It changes nothing
#   from-source.sh build FOLDER                   builds FOLDER/smegmesh, as if a tar file had been unpacked there
#
# `smeg-cli add` and `upgrade` run the last two on another machine. Relative paths begin at the top of the sources.
set -eu
umask 022
# rustup installs Rust in root's home, which neither sudo nor ssh puts on the PATH.
rustup=~root/.cargo/bin
export PATH="$rustup:$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_INPUT=1
unset CDPATH
cd "$(dirname "$0")/../../.."
scripts=smeg/edges/packaging
wireguard=.venv/bin/wireguard-go

fail() {
  echo "error: $1" >&2
  exit 1
}

# Makes $work below the given folder, until this script ends.
make_work_folder() {
  work=$(mktemp -d "$(readlink -f "$1")/.smegmesh-build.XXXXXX")
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT PIPE TERM
  export TMPDIR="$work"
}

# The service sees neither home folders nor /tmp (ProtectHome and PrivateTmp in its unit). This prints the first such
# place that a Python needs.
hidden_folder() {
  $1 -c 'import os, re, sys
folders = (sys.base_prefix, os.path.dirname(sys._base_executable))
places = [form(each) for each in folders for form in (os.path.abspath, os.path.realpath)]
print(next((each for each in places if re.match("/(home|root|run/user|tmp|var/tmp)/", each + "/")), ""))'
}

needs() { sh "$scripts/needs.sh" "$@"; }

# Prints the first suitable Python that the service can see. Fails if there is none.
choose_python() {
  needs pythons | while read -r each; do
    [ -n "$(hidden_folder "$each")" ] || echo "$each"
  done | sed -n 1p | grep .
}

require_visible_python() {
  hidden=$(hidden_folder "$python")
  [ -n "$hidden" ] || return 0
  echo "The service could not start: systemd hides home folders and /tmp from it, and so $hidden." >&2
  if visible=$(choose_python); then echo "Run make with PYTHON=$visible"; else needs no-python; fi >&2
  exit 1
}

# need_python [PYTHON] sets $python. Without systemd, one in a home folder will do.
need_python() {
  python=${1:-$(choose_python || needs pythons | sed -n 1p)}
  needs python "$python"
  [ ! -d /run/systemd/system ] || require_visible_python
}

# need_wireguard [--list]
need_wireguard() { [ -x "$wireguard" ] || needs kernel-wireguard || needs "$@" programs wireguard-go:wireguard-go; }

need_programs() {
  needs programs ip:iproute2
  need_wireguard || echo "note: tunnels need WireGuard in the kernel, or wireguard-go." >&2
}

pip() { "$folder/bin/python3" -I -m pip --quiet "$@"; }
install_locked() { pip install --no-compile --require-hashes "$@" || fail "pip could not install the Python packages"; }

# Builds $folder below the given folder. The environment is new each time, so no package of an earlier version stays.
# It is not built in /tmp, which is often small, and where some machines do not let programs run.
build_folder() {
  mkdir -p "$1"
  make_work_folder "$1"
  folder=$work/smegmesh
  echo "Making an environment for $($python --version) ..."
  $python -m venv "$folder"
  echo "Fetching and installing the Python packages ..."
  install_locked -r "$scripts/locks/build-requirements.txt"
  # immutables has no wheel. With build isolation, pip would compile it with the newest setuptools, which is not locked.
  sed -n '/^immutables==/,/[^\\]$/p' "$scripts/locks/requirements.txt" >"$work/immutables.txt"
  install_locked --no-build-isolation -r "$work/immutables.txt"
  install_locked -r "$scripts/locks/requirements.txt"
  echo "Building smegmesh ..."
  mkdir "$work/source"
  sh "$scripts/sources.sh" copy "$work/source"
  pip install --no-compile --no-index --no-deps --no-build-isolation "$work/source" || fail "pip could not build smegmesh"
  pip uninstall --quiet --yes setuptools pip
  [ ! -x "$wireguard" ] || cp "$wireguard" "$folder/bin/"
  [ ! -x .venv/bin/smeg-netstack ] || cp .venv/bin/smeg-netstack "$folder/bin/"
  echo "Preparing the modules for a quick start ..."
  "$folder/bin/python3" -IB -m smeg.edges.packaging.folder
}

# Whether `make release` has built $folder from the sources as they are now.
has_built_folder() {
  folder=$build/folders/$(uname -m)/smegmesh
  [ -e "$folder/manifest" ] || return 1
  grep -qx "source=$(sh "$scripts/sources.sh" hash)" "$folder/manifest" && return
  echo "note: $folder was built from other sources, so this machine's Python is used. \`make release\` renews it." >&2
  return 1
}

# Unpacks a Debian package in $work, with new lists of apt in $work if the machine's lists will not do.
unpack_package() (
  package=$1
  cd "$work" && mkdir -p lists/partial || exit
  set -- timeout --verbose 120 apt-get -qq -o Dir::Cache="$work" -o APT::Sandbox::User="$(id -un)"
  "$@" download "$package" 2>/dev/null || {
    # The commands that apt runs after an update would change files of the machine.
    echo '#clear APT::Update;' >apt.conf
    set -- "$@" -c apt.conf -o Dir::State::Lists="$work/lists" -o Acquire::Languages=none
    "$@" update
    "$@" download "$package"
  } || exit
  dpkg-deb --extract "$package"_*.deb .
)

# Only pip knows this machine's package index. Debian's Python comes without pip, so pip is then unpacked in $work.
# Prints a path from which Python can import pip. Returns 2 without the certificates that Debian's pip needs, and 3
# without apt.
find_pip() {
  $python -IBc 'import ensurepip, glob, sysconfig
folders = sysconfig.get_config_var("WHEEL_PKG_DIR"), ensurepip.__path__[0] + "/_bundled"
print([wheel for each in folders if each for wheel in glob.glob(each + "/pip-*.whl")][0])' 2>/dev/null && return
  command -v apt-get >/dev/null || return 3
  [ -e /etc/ssl/certs/ca-certificates.crt ] || return 2
  unpack_package python3-pip-whl >&2 || return 1
  echo "$work"/usr/share/python-wheels/pip-*.whl
}

# Prints the last errors in one line, without the names of Python's objects, which pip's errors contain.
errors() { grep . "$work/errors" | tail -n 3 | sed 's/<[^>]* object at [^>]*>[:,] //' | paste -s -d ' ' -; }

check_index() {
  make_work_folder /var/tmp
  status=0
  pip_path=$(find_pip 2>"$work/errors") || status=$?
  [ $status != 1 ] || echo "missing=$python has no pip, and apt cannot fetch pip: $(errors)"
  [ $status != 2 ] || echo "missing=pip needs the package ca-certificates, which is not installed"
  [ $status != 3 ] || echo "missing=$python has no pip to put into a virtual environment"
  [ $status = 0 ] || return 0
  PYTHONPATH=$pip_path timeout 180 "$python" -BPs -m pip download --quiet --no-cache-dir --retries 1 --timeout 20 \
    --dest "$work" --require-hashes -r "$scripts/locks/build-requirements.txt" >"$work/errors" 2>&1 || status=$?
  [ $status != 124 ] || echo "pip has not finished within three minutes" >>"$work/errors"
  [ $status = 0 ] || echo "missing=pip cannot fetch a package from the machine's package index: $(errors)"
}

# If the installed version has its own wireguard-go, the new version keeps that program: the system's is often slower.
look_at_machine() {
  survey=$(sh "$scripts/install.sh" check)
  prefix=$(echo "$survey" | sed -n 's/^prefix=//p')
  prefix=${prefix:-/opt/smegmesh}
  wireguard=$prefix/bin/wireguard-go
}

check() {
  look_at_machine
  echo "$survey" | sed -n '/^missing=/p'
  if python=$(choose_python); then
    echo "python=$(command -v "$python")"
    needs --list python "$python"
    needs --list programs ip:iproute2
    # The build goes on without wireguard-go.
    need_wireguard --list | sed '/^missing=/d'
    check_index
  else
    echo "missing=$(needs no-python)"
  fi
}

case $1 in
  install)
    build=$2 prefix=$3
    if [ -n "${4-}" ] || ! has_built_folder; then
      need_python "${4-}"
      sh "$scripts/install.sh" check-prefix --prefix "$prefix"
      need_programs
      build_folder "$(dirname "$prefix")"
    fi
    echo "Installing smegmesh in $prefix ..."
    sh "$folder/install" --prefix "$prefix"
    ;;
  deb)
    need_python "${3-}"
    require_visible_python
    build_folder "$2"
    "$folder/bin/python3" -IB -m smeg.edges.packaging.packages "$2"
    ;;
  check) check ;;
  build)
    python=$(choose_python) || fail "$(needs no-python)"
    look_at_machine
    needs python "$python"
    need_programs
    build_folder "$(dirname "$prefix")"
    mv -T "$folder" "$2/smegmesh"
    ;;
  *) echo "from-source.sh: unknown command: $1" >&2 && exit 2 ;;
esac
