#!/bin/sh
# Builds smegmesh from the sources in which this script lies. It takes a Python of this machine, or else fetches the
# locked one that a release bundles.
#
#   from-source.sh install BUILD PREFIX [PYTHON]  is `make install`
#   from-source.sh deb BUILD [PYTHON]             is `make deb`
#   from-source.sh python FOLDER                  fetches that Python for the other targets of the Makefile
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
read -r python_version <.python-version
# Room for the fetched Python, and for smegmesh while it is built and copied.
fetching_megabytes=650
has_fetched=no

# fail MESSAGE [HINT]
fail() {
  echo "error: $1" >&2
  [ -z "${2-}" ] || echo "hint: $2" >&2
  exit 1
}

installer() { sh "$scripts/install.sh" "$@"; }

clean_up() {
  status=$?
  rm -rf "$work"
  [ $status = 0 ] || [ $has_fetched = no ] || installer delete-unused-pythons "$prefix.versions"
}

# Makes $work below the given folder, until this script ends. /tmp is often small, and some machines do not let
# programs run there.
make_work_folder() {
  mkdir -p "$1"
  work=$(mktemp -d "$(readlink -f "$1")/.smegmesh-build.XXXXXX")
  trap clean_up EXIT
  # make forwards a signal that this script has already received, and the second one would end the clean-up.
  trap 'trap "" HUP INT PIPE TERM; exit 1' HUP INT PIPE TERM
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

# Prints the Python for `make install`, if there is one. Without systemd, one in a home folder will do.
usable_python() { choose_python || [ -d /run/systemd/system ] || needs pythons | sed -n 1p; }

need_python() {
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

# Builds $folder in $work. The environment is new each time, so no package of an earlier version stays.
build_folder() {
  folder=$work/smegmesh
  echo "Making an environment for $($python --version) ..."
  $python -m venv "$folder"
  echo "Fetching and installing the Python packages ..."
  install_locked -r "$scripts/locks/build-requirements.txt"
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
  echo "note: $folder was built from other sources, so smegmesh is built again. \`make release\` renews it." >&2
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
  status=0
  pip_path=$(find_pip 2>"$work/errors") || status=$?
  [ $status != 1 ] || echo "missing=$python has no pip, and apt cannot fetch pip: $(errors)"
  [ $status != 2 ] || echo "missing=pip needs the package ca-certificates, which is not installed"
  [ $status != 3 ] || echo "missing=$python has no pip to put into a virtual environment"
  [ $status = 0 ] || return 0
  timeout 180 "$python" -IB "$pip_path/pip" download --quiet --no-cache-dir --retries 1 --timeout 20 \
    --dest "$work" --require-hashes -r "$scripts/locks/build-requirements.txt" >"$work/errors" 2>&1 || status=$?
  [ $status != 124 ] || echo "pip has not finished within three minutes" >>"$work/errors"
  [ $status = 0 ] || echo "missing=pip cannot fetch a package from the machine's package index: $(errors)"
}

# --- The locked Python

# Sets $lock. Fails if the locked Python does not run on this machine, or python3 is too old for py-rattler.
find_lock() {
  facts=$(installer check)
  lock=$scripts/locks/python-$(echo "$facts" | sed -n 's/^processor=//p').txt
  [ -e "$lock" ] || return
  if echo "$facts" | grep -q '^unfit_for_release='; then return 1; fi
  ! command -v python3 >/dev/null || python3 -IBc 'import sys; sys.exit(sys.version_info < (3, 10))'
}

# The folder of the locked Python. Another lock gets another folder, so the previous version keeps its Python.
locked_folder() { echo "$prefix.versions/python-$(sha256sum <"$lock" | cut -c -12)"; }
locked_python() { echo "$(locked_folder)/bin/python$python_version"; }

# need_fetching_programs [--list]
need_fetching_programs() {
  certificates=
  [ "$(installer package-manager)" != apt-get ] || certificates=update-ca-certificates:ca-certificates
  needs "$@" programs python3:python3 $certificates
}

install_rattler() {
  python=python3
  pip_path=$(find_pip) || { echo "python3 has no pip, and apt cannot fetch it" >&2 && return 1; }
  python3 -IB "$pip_path/pip" install --quiet --no-cache-dir --no-compile --root-user-action=ignore --target "$work/rattler" \
    --require-hashes --only-binary=:all: -r "$scripts/locks/fetch-requirements.txt"
}

# fetch_python TARGET makes $work/python, which has to be moved to TARGET.
fetch_python() {
  echo "Fetching Python $python_version from conda-forge into $1, because the system has none ..."
  { need_fetching_programs && install_rattler &&
    PYTHONPATH=$work/rattler python3 -Bs "$scripts/fetch_python.py" install "$lock" "$work/python" "$1"; } ||
    fail "Python $python_version could not be fetched" "${offline_hint-}"
  # Without a bundle of its own, this Python's pip trusts the same CAs as the system.
  rm "$work/python/ssl/cert.pem"
}

# Sets $python to the locked one, which is fetched unless an installed version has it already.
use_locked_python() {
  if [ ! -d "$(locked_folder)" ]; then
    problem=$(installer space-problems $fetching_megabytes "$work")
    [ -z "$problem" ] || fail "$problem" "free some space, and try again"
    fetch_python "$(locked_folder)"
    # The daemon's user cannot write .pyc files.
    "$work/python/bin/python3" -IB -m compileall -qf -j0 --invalidation-mode=checked-hash -x /site-packages/ \
      -s "$work/python" "$work/python/lib/python$python_version"
    has_fetched=yes
    installer add-python "$work/python" "$(locked_folder)"
  fi
  python=$(locked_python)
}

check_fetching() {
  installer space-problems $fetching_megabytes "$(dirname "$prefix")" | sed 's/^/missing=/'
  absent=$(need_fetching_programs --list)
  if [ -n "$absent" ]; then
    # Until these are installed, nothing here can ask the index or the channel.
    echo "$absent"
    return
  fi
  python=python3
  check_index
  timeout --verbose 120 python3 -IB "$scripts/fetch_python.py" check "$lock" 2>"$work/errors" ||
    echo "missing=Python $python_version is not installed, and fetching it fails: $(errors)"
}

# --- The commands

# If the installed version has its own wireguard-go, the new version keeps that program: the system's is often slower.
look_at_machine() {
  survey=$(installer check)
  prefix=$(echo "$survey" | sed -n 's/^prefix=//p')
  prefix=${prefix:-/opt/smegmesh}
  wireguard=$prefix/bin/wireguard-go
}

check() {
  look_at_machine
  echo "$survey" | sed -n '/^missing=/p'
  make_work_folder /var/tmp
  if python=$(choose_python); then
    needs --list python "$python"
    check_index
  elif ! find_lock; then
    echo "missing=$(needs no-python)"
  elif [ -d "$(locked_folder)" ]; then
    python=$(locked_python)
    check_index
  else
    check_fetching
  fi
  needs --list programs ip:iproute2
  # The build goes on without wireguard-go.
  need_wireguard --list | sed '/^missing=/d'
}

# Checks $python, or if that is empty, that the locked one can stand in.
need_python_or_lock() { if [ -n "$python" ]; then need_python; else find_lock || fail "$(needs no-python)"; fi; }

build_for_prefix() {
  need_programs
  make_work_folder "$(dirname "$prefix")"
  [ -n "$python" ] || use_locked_python
  build_folder
}

case $1 in
  install)
    build=$2 prefix=${3%/}
    offline_hint="without a network, install a tar file of \`make release\`, or send one with \`smeg-cli add --package\`"
    if [ -n "${4-}" ] || ! has_built_folder; then
      python=${4:-$(usable_python)}
      need_python_or_lock
      installer check-prefix --prefix "$prefix"
      build_for_prefix
    fi
    echo "Installing smegmesh in $prefix ..."
    sh "$folder/install" --prefix "$prefix"
    ;;
  deb)
    python=${3:-$(choose_python || needs pythons | sed -n 1p)}
    need_python
    require_visible_python
    make_work_folder "$2"
    build_folder
    "$folder/bin/python3" -IB -m smeg.edges.packaging.packages "$2"
    ;;
  python)
    find_lock || fail "$(needs no-python)"
    make_work_folder "$(dirname "$2")"
    fetch_python "$(readlink -f "$2")"
    # make asks again if the folder has another version, or does not run.
    rm -rf "$2"
    mv -T "$work/python" "$2"
    ;;
  check) check ;;
  build)
    look_at_machine
    python=$(choose_python) || python=
    need_python_or_lock
    build_for_prefix
    mv -T "$folder" "$2/smegmesh"
    ;;
  *) echo "from-source.sh: unknown command: $1" >&2 && exit 2 ;;
esac
