#!/bin/sh
# The files that smegmesh is built from. Run this at the top of the repository.
#
#   sources.sh copy FOLDER  copies them, so that a build leaves no files in the repository
#   sources.sh pack FILE    packs them as the folder `sources` of a .tar.gz, with their time in the file `commit-time`
#   sources.sh hash         prints a hash of their names and contents
#   sources.sh time         prints the time of their commit, from git or from that file, or else 0
set -eu

list() {
  find .python-version setup.py setup.cfg pyproject.toml README.md LICENSE smeg actors scenarios \
    docs/examples docs/*.md docs/*/*.md \
    -name __pycache__ -prune -o ! -type d ! -path docs/examples/token "$@" -print | LC_ALL=C sort
}

copy() { list | tar -cf - -T - | tar -xf - -C "$1"; }

commit_time() {
  if [ -e .git ] && command -v git >/dev/null; then
    TZ=UTC git -c safe.directory='*' log -1 --no-show-signature --date=format-local:%Y%m%d%H%M%S --format=%cd
  elif [ -e commit-time ]; then
    cat commit-time
  else
    echo 0
  fi
}

# Equal sources give an equal file. A wheel cannot hold files from before 1980, so the files get a later time.
pack() {
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  mkdir "$work/sources"
  copy "$work/sources"
  commit_time >"$work/sources/commit-time"
  tar -czf "$1" -C "$work" --sort=name --mtime=@1700000000 --owner=0 --group=0 --numeric-owner --mode=a-s,u=rwX,go=rX sources
}

case $1 in
  copy) copy "$2" ;;
  pack) pack "$2" ;;
  hash) list -type f | tr '\n' '\0' | xargs -0 sha256sum | sha256sum | cut -c -12 ;;
  time) commit_time ;;
  *) echo "sources.sh: unknown command: $1" >&2 && exit 2 ;;
esac
