#!/bin/sh
# The installer of smegmesh. It lies in the folder that it installs, and needs only a POSIX shell and the programs that
# BusyBox also has. It keeps these files:
#
#   PREFIX                        a link to the version in use
#   PREFIX.versions/VERSION-HASH  one folder for each version; its files never change
#   PREFIX.versions/python-HASH   a Python that from-source.sh has fetched, for as long as a version links to it
#   PREFIX.versions/previous      a link to the version before
#   PREFIX.versions/go-back       a copy of this script for the timer, while an upgrade is not confirmed
set -eu
umask 022
# Advice to the user names only a package manager that is in the PATH.
[ "${1-}" = package-manager ] || export PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
unset CDPATH

package_folder=/usr/lib/smegmesh
timer=smeg-go-back.timer
timer_file=/etc/systemd/system/$timer
timer_of_this_boot=/run/systemd/system/$timer.d
timer_service_file=/etc/systemd/system/smeg-go-back.service
needed_megabytes=200
apt_seconds=600

usage() {
  cat <<'END'
Usage: install [COMMAND] [OPTIONS]

Commands:
  install       Install this folder, and restart the service if it runs. This is the default.
  upgrade       The same, but the machine rolls back unless `confirm` follows in time.
  confirm       Keep the version that `upgrade` has installed.
  go-back       Roll back to the previous version.
  uninstall     Remove the service and all versions. The configuration and the keys stay.
  check         Print what is installed and what is missing. It changes nothing.
  check-prefix  Fail if nothing can be installed at the prefix. It changes nothing.

Options:
  --prefix FOLDER           Where to install. Default: where smegmesh is installed, or /opt/smegmesh.
  --confirm-within SECONDS  For upgrade. Default: 120.
  --unless-confirmed        For go-back: do nothing unless an upgrade waits for `confirm`.
END
}

# fail MESSAGE [HINT]
fail() {
  printf 'error: %s\n' "$1" >&2
  [ $# = 1 ] || printf 'hint: %s\n' "$2" >&2
  trap - EXIT
  exit 1
}

has() { command -v "$1" >/dev/null; }
has_systemd() { [ -d /run/systemd/system ] && has systemctl; }
has_package() { [ -e "$package_folder/bin/smeg-cli" ]; }
is_pending() { [ -e "$versions/go-back" ]; }

# --- What is installed

is_installation() { [ -e "$1/bin/smeg-cli" ] && { [ -e "$1/manifest" ] || [ -e "$1/pyvenv.cfg" ]; }; }

# An unsupported installation may be a virtual environment without a manifest. It can be upgraded like any other.
manifest_of() {
  if [ -e "$1/manifest" ]; then
    cat "$1/manifest"
  else
    sed -n 's/^__version__ = "\(.*\)"/version=\1/p' "$1"/lib/python3*/site-packages/smeg/__init__.py | tail -n 1
    printf '%s\n' commit_time=0 source=unknown hash=unknown "processor=$(uname -m)" self_contained=no state_format=1.1
  fi
}

# field FOLDER KEY
field() { manifest_of "$1" | sed -n "s/^$2=//p"; }
is_self_contained() { grep -qsx self_contained=yes "$here/manifest"; }
name_of() { echo "$(field "$1" version)-$(field "$1" hash)"; }

default_prefix() {
  found=$(readlink /usr/local/bin/smeg-cli) || found=
  found=${found%/bin/smeg-cli}
  if [ -n "$found" ] && is_installation "$found" && [ ! -e "$found/pipx_metadata.json" ]; then
    echo "$found"
  else
    echo /opt/smegmesh
  fi
}

# Whether a process runs a program from this folder, or has loaded a library from it.
is_in_use() { grep -qsF "$(readlink -f "$1")/" /proc/[0-9]*/maps /proc/[0-9]*/cmdline; }

# --- What the machine lacks

# is_at_least VERSION MAJOR MINOR
is_at_least() {
  major=${1%%.*} minor=${1#*.}
  [ "$major" -gt "$2" ] || { [ "$major" = "$2" ] && [ "${minor%%[!0-9]*}" -ge "$3" ]; }
}

# A 32-bit system may run on a 64-bit kernel, as Raspberry Pi OS does.
processor() {
  case $(uname -m)/$(getconf LONG_BIT 2>/dev/null) in
    aarch64/32) echo armv7l ;;
    x86_64/32) echo i686 ;;
    *) uname -m ;;
  esac
}

kernel_problem() {
  { [ "$(uname -s)" = Linux ] && is_at_least "$(uname -r)" 5 10; } ||
    echo "smegmesh needs Linux 5.10 or later, and this machine has $(uname -sr)"
}

# New interfaces inherit from `default`. The owner may have turned IPv6 on for the interface of a mesh alone.
ipv6_state() {
  if [ ! -d /proc/sys/net/ipv6/conf ]; then
    echo absent
  elif grep -qsx 0 /proc/sys/net/ipv6/conf/default/disable_ipv6 /proc/sys/net/ipv6/conf/smeg-*/disable_ipv6; then
    echo on
  else
    echo off
  fi
}

# This is no reason to refuse, because an image is often built on another host than it runs on.
note_missing_ipv6() {
  case $(ipv6_state) in
    absent) echo "note: every mesh needs IPv6, and the kernel has none. Boot it without ipv6.disable=1." ;;
    off) echo "note: every mesh needs IPv6, which is turned off. Run \`sysctl net.ipv6.conf.all.disable_ipv6=0\`." ;;
  esac >&2
}

# Only a self-contained folder needs glibc.
libc_problem() {
  if ! libc=$(getconf GNU_LIBC_VERSION 2>/dev/null); then
    echo "smegmesh needs glibc 2.28 or later, and getconf reports no glibc on this machine"
  elif ! is_at_least "${libc#* }" 2 28; then
    echo "smegmesh needs glibc 2.28 or later, and this machine has $libc"
  fi
}

# space_problems FOLDER... Each folder needs room for one copy of smegmesh, and folders may share a file system.
space_problems() {
  for place; do
    while [ ! -d "$place" ]; do place=$(dirname "$place"); done
    # The subvolumes of one disk have different numbers, and all file systems in memory have the same name.
    df -Pk "$place" | awk -v number="$(stat -Lc %d "$place")" -v place="$place" \
      'NR == 2 { print $4, ($1 ~ "^/" ? $1 : number), place }'
  done | awk -v each=$needed_megabytes '
    { free[$2] = int($1 / 1024); places[$2] = places[$2] (needed[$2] ? " and " : "") $3; needed[$2] += each }
    END { for (disk in free) if (free[disk] < needed[disk])
      print "smegmesh needs " needed[disk] " MB in " places[disk] ", and only " free[disk] " MB are free" }'
}

# Distributions also package each other's managers, and openSUSE has an apt-get that calls zypper.
package_manager() {
  if [ -e /etc/debian_version ] && has apt-get; then
    echo apt-get
    return
  fi
  for manager in dnf yum zypper pacman apk apt-get; do
    if has $manager; then
      echo $manager
      return
    fi
  done
}

# A new machine is often still running apt by itself. apt cannot wait for the lock of its lists, so it is run again for
# as long as its error, which stays in $apt_error, names a lock. Descriptor 3 is for the user.
apt_get() {
  until apt_error=$(DEBIAN_FRONTEND=noninteractive apt-get -qq --no-install-recommends "$@" 2>&1 >/dev/null 3>&-); do
    case $apt_error in */lists/lock* | */archives/lock* | */dpkg/lock*) ;; *) return 1 ;; esac
    [ -w /var/lib/dpkg ] || return
    [ -n "${apt_deadline-}" ] || echo "Waiting for apt, which another program is using ..." >&3
    [ "$(date +%s)" -lt "${apt_deadline:=$(($(date +%s) + apt_seconds))}" ] || return
    sleep 2
  done
}

# apt's lists may be old or empty. An update that fails for one source still renews the lists of the others.
apt_install() {
  apt_get install "$@" && return
  apt_get update || echo "$apt_error" >&2
  apt_get install "$@" || { echo "$apt_error" >&2 && return 1; }
}

install_nftables() {
  case $(package_manager) in
    apt-get) apt_install nftables ;;
    dnf | yum) "$(package_manager)" install -qy nftables ;;
    zypper) zypper --non-interactive install nftables ;;
    pacman) pacman -S --noconfirm nftables ;;
    apk) apk add nftables ;;
    *) echo "This machine has no package manager that the installer knows." >&2 ;;
  esac 3>&1 >/dev/null && has nft
}

ensure_nftables() {
  if has nft; then
    return
  elif install_nftables; then
    echo "nftables was installed."
  else
    fail "nftables could not be installed, and so smegmesh was not installed" "install nftables, and try again"
  fi
}

# --- Folders and links

# Copies the folder of this script to $versions/$name. The copy gets that name only when it is complete and runs.
copy_folder() {
  [ ! -d "$versions/$name" ] || return 0
  problem=$(space_problems "$versions")
  [ -z "$problem" ] || fail "$problem" "free some space, and try again"
  copy=$versions/unfinished/$name
  rm -rf "$versions/unfinished"
  mkdir -p "$versions/unfinished"
  chmod 700 "$versions/unfinished"
  problem="cannot copy $here to $versions"
  if cp -RP "$here" "$copy" && chown -hR 0:0 "$copy" && chmod -R a-s,a+rX,go-w "$copy" &&
    problem="smeg-cli of $name does not run on this machine" && timeout 100 "$copy/bin/smeg-cli" --version >/dev/null; then
    sync -f "$copy"
    mv "$copy" "$versions/$name"
    rmdir "$versions/unfinished"
  else
    rm -rf "$versions/unfinished"
    fail "$problem, so it was not installed"
  fi
}

# add_python FOLDER TARGET moves a fetched Python into $versions. The move may be a copy, so it gets its name last.
add_python() {
  [ ! -d "$2" ] || return 0
  rm -rf "$versions/unfinished"
  mkdir -p "$versions"
  chown -hR 0:0 "$1"
  chmod -R a-s,a+rX,go-w "$1"
  mv -T "$1" "$versions/unfinished"
  sync -f "$versions/unfinished"
  mv -T "$versions/unfinished" "$2"
}

# set_link LINK TARGET replaces the link in one step.
set_link() {
  ln -sfn "$2" "$1.new-link"
  mv -fT "$1.new-link" "$1"
}

# The programs of an old environment name PREFIX in their first lines, so they work whenever the link leads to them.
move_old_environment() {
  if [ -L "$prefix" ] || [ ! -e "$prefix" ]; then
    return
  elif is_installation "$prefix"; then
    moved=$versions/$(field "$prefix" version)-$(find "$prefix" -exec ls -ldi {} + | sha256sum | cut -c -12)
    mv -T "$prefix" "$moved"
    set_link "$prefix" "$moved"
  else
    rmdir "$prefix"
  fi
}

# Red Hat's sudo does not look for programs in /usr/local/bin.
sudo_ignores_local_programs() {
  grep -hs '^[[:space:]]*Defaults[^#]*secure_path[[:space:]]*=' /usr/etc/sudoers /etc/sudoers /etc/sudoers.d/* |
    tail -n 1 | grep -qv /usr/local/bin
}

# Prints the programs, manual pages and completions below a folder.
public_files() {
  for file in "$1"/bin/smeg-* "$1"/share/*/*/*smeg-cli*; do
    if [ -e "$file" ] || [ -L "$file" ]; then echo "${file#"$1"/}"; fi
  done
}

add_public_links() {
  for file in $(public_files "$prefix"); do
    mkdir -p "/usr/local/${file%/*}"
    [ "$(readlink "/usr/local/$file")" = "$prefix/$file" ] || set_link "/usr/local/$file" "$prefix/$file"
  done
  if sudo_ignores_local_programs && [ ! -e /usr/bin/smeg-cli ]; then
    ln -sf "$prefix/bin/smeg-cli" /usr/bin/smeg-cli ||
      echo "note: sudo does not look in /usr/local/bin, so run \`sudo $prefix/bin/smeg-cli\`." >&2
  fi
}

remove_public_links() {
  for top in /usr/local /usr; do
    for file in $(public_files $top); do
      case $(readlink "$top/$file") in "$prefix"/*) rm "$top/$file" ;; esac
    done
  done
}

delete_unless_in_use() {
  if [ -d "$1" ] && ! is_in_use "$1"; then
    # A folder that is half deleted must not look complete.
    rm -rf "$versions/unfinished"
    mv "$1" "$versions/unfinished"
    rm -rf "$versions/unfinished"
  fi
}

# Deletes each version to which no link leads, and which no process uses.
delete_unused_versions() {
  for folder in "$versions"/[0-9]*-*; do
    case $folder in "$(readlink "$prefix")" | "$(readlink "$versions/previous")") continue ;; esac
    delete_unless_in_use "$folder"
  done
  delete_unused_pythons
}

# is_linked_python FOLDER
is_linked_python() {
  for link in "$versions"/[0-9]*-*/bin/python3; do
    case $(readlink "$link") in "$(readlink -f "$1")"/*) return 0 ;; esac
  done
  return 1
}

delete_unused_pythons() {
  for folder in "$versions"/python-*; do
    is_linked_python "$folder" || delete_unless_in_use "$folder"
  done
}

# --- The service

# A broken version may hang, and must not keep the lock from the timer.
cli() { timeout -s KILL 100 "$prefix/bin/smeg-cli" "$@" 9>&-; }

# Whether the daemon runs, or systemd has tried in vain to run it.
service_is_started() {
  if has_systemd; then
    case $(systemctl is-active smeg-node) in active | activating | reloading | failed) return 0 ;; esac
  fi
  cli list-meshes >/dev/null 2>&1
}

daemon_runs_this_version() { grep -qsF "$(readlink -f "$prefix")/libexec/smeg-node" /proc/[0-9]*/cmdline; }

restart_service() {
  # An unsupported version's unit, or an administrator's, may have a start limit:
  # after several failures, systemd refuses a start.
  if has_systemd && systemctl --quiet is-failed smeg-node; then systemctl reset-failed smeg-node; fi
  cli service restart || return
  if has_systemd && systemctl --quiet is-failed smeg-api && systemctl --quiet is-enabled smeg-api; then
    systemctl reset-failed smeg-api
    systemctl --no-block start smeg-api
  fi
}

# A daemon that has crashed leaves its wireguard-go behind, and the socket of that program.
stop_service_and_tunnels() {
  systemctl stop smeg-node
  [ -z "$(systemctl show --property=ControlGroup --value smeg-node)" ] || systemctl kill smeg-node ||
    echo "note: a wireguard-go of the newer version may still run." >&2
  for socket in /run/wireguard/*.sock; do
    if [ -S "$socket" ] && [ "$(stat -c %U "$socket")" = smeg-node ]; then rm -f "$socket"; fi
  done
}

belongs_to_daemon() { [ -d "$1" ] && [ "$(stat -L -c %U "$1")" = smeg-node ]; }

# For the rollback of a failed upgrade from a version without a manifest. Its daemon is root, and would obey a
# configuration that the user smeg-node has written.
give_state_to_root() {
  if belongs_to_daemon /var/lib/smegmesh; then
    chown -hR 0:0 /var/lib/smegmesh/
    planted=/var/lib/smegmesh/node.yaml
    if [ -e $planted ] || [ -L $planted ]; then mv -fT $planted $planted.untrusted; fi
  fi
  [ -e /etc/smegmesh/node.yaml ] || return 0
  state=$(cli config check | sed -n 's/^stateDir: //p' | sed 's/^"\(.*\)"$/\1/')
  if belongs_to_daemon "$state"; then chown -hR 0:0 "$state/"; fi
}

# The timer counts from the start of systemd, because each `systemctl daemon-reload` would restart a count from the start
# of the timer. A file in /run adds the time that has passed in this boot. After a reboot, the whole wait begins again.
start_timer() {
  started=$(systemctl show --property=UserspaceTimestampMonotonic --value)
  passed=$("$versions/$name/bin/python3" -ISc "import time; print(int(time.monotonic() - $started / 1e6) + 1)")
  mkdir -p "$timer_of_this_boot"
  printf '%s\n' '[Timer]' OnStartupSec= "OnStartupSec=$((passed + seconds))" >"$timer_of_this_boot/deadline.conf"
  cat >"$timer_service_file" <<END
[Unit]
Description=Undo an upgrade of smegmesh that was not confirmed
RequiresMountsFor=$versions
ConditionPathExists=$versions/go-back

[Service]
Type=oneshot
ExecStart=/bin/sh $versions/go-back go-back --unless-confirmed --prefix $prefix
END
  cat >"$timer_file" <<END
[Unit]
Description=Wait for the confirmation of an upgrade of smegmesh

[Timer]
OnStartupSec=$seconds
AccuracySec=1

[Install]
WantedBy=timers.target
END
  systemctl --quiet enable $timer
  cp "$versions/$name/install" "$versions/go-back"
  systemctl restart $timer
  sync -f "$timer_file" "$versions"
}

remove_timer() {
  if is_pending; then
    rm "$versions/go-back"
    sync -f "$versions"
  fi
  if [ -e "$timer_file" ]; then
    systemctl --quiet disable --now $timer
    rm -rf "$timer_file" "$timer_of_this_boot" "$timer_service_file"
    systemctl daemon-reload
  fi
}

# --- The commands

require_root() { [ "$(id -u)" = 0 ] || fail "only root can change the installation" "run this with sudo"; }

# One installer runs at a time, and a lost ssh connection does not end it.
begin_changes() {
  require_root
  trap '' HUP PIPE
  trap '[ $? = 0 ] || fail "the installer has stopped at the failure above"' EXIT
  (umask 077 && : >>/run/smegmesh-install.lock)
  exec 9>>/run/smegmesh-install.lock
  flock 9
}

check() {
  if has_systemd; then echo systemd=yes; else echo systemd=no; fi
  echo "processor=$(processor)"
  echo "ipv6=$(ipv6_state)"
  if has_package; then
    printf '%s\n' installed=package cli=/usr/bin/smeg-cli
  elif is_installation "$prefix"; then
    printf '%s\n' installed=folder "cli=$prefix/bin/smeg-cli" "prefix=$prefix"
    if is_pending; then echo pending=yes; else echo pending=no; fi
    manifest_of "$prefix" | grep -v '^processor='
  elif has smeg-cli; then
    printf '%s\n' installed=other "cli=$(command -v smeg-cli)"
  else
    echo installed=no
  fi
  {
    kernel_problem
    ! is_self_contained || libc_problem
    # `smeg-cli add` and `upgrade` send this script ahead of a folder, which they unpack in /var/tmp.
    if [ -e "$here/manifest" ]; then space_problems "$versions"; else space_problems "$versions" /var/tmp; fi
    for pair in tar:tar gzip:gzip flock:util-linux timeout:coreutils; do
      has "${pair%:*}" || echo "the program ${pair%:*} is not installed (package ${pair#*:})"
    done
    has nft || [ -n "$(package_manager)" ] || echo "nftables is not installed, and no known package manager was found"
  } | sed 's/^/missing=/'
  libc_problem | sed 's/^/unfit_for_release=/'
  has nft || [ -z "$(package_manager)" ] || echo will_install=nftables
}

check_prefix() {
  for place in "$prefix" "$(readlink -f "$versions")"; do
    case $place in /home/* | /root/* | /run/user/* | /tmp/* | /var/tmp/*)
      [ ! -d /run/systemd/system ] ||
        fail "the service could not start: systemd hides home folders and /tmp from it, and so $place" \
          "choose another prefix, such as /opt/smegmesh"
      ;;
    esac
  done
  require_root
  ! has_package || fail "smegmesh is installed as a package on this machine" \
    "upgrade that package, or remove it first; removing keeps the configuration and the keys"
  case $(readlink "$prefix") in "$versions"/*) ;; *)
    [ ! -e "$prefix" ] || is_installation "$prefix" || [ -z "$(ls -A "$prefix")" ] ||
      fail "$prefix exists, and is not an installation of smegmesh" "move it away, and try again"
    ;;
  esac
  ! is_pending || fail "the last upgrade is not confirmed yet" \
    "run \`sh $versions/go-back confirm\`, or wait until the machine has rolled back"
}

check_folder() {
  [ -e "$here/manifest" ] || fail "$here is not a built folder of smegmesh" \
    "run the installer in an unpacked tar file of smegmesh, or run \`make install\` in the repository"
  name=$(name_of "$here")
  is_self_contained || return 0
  [ "$(field "$here" processor)" = "$(processor)" ] ||
    fail "this folder is for the architecture $(field "$here" processor), and this machine has $(processor)" \
      "use the tar file for $(processor) if there is one, or run \`make install\` in the repository"
  problem=$(kernel_problem && libc_problem)
  [ -z "$problem" ] || fail "$problem"
}

# require_same_state_format FOLDER HINT
require_same_state_format() {
  [ "$(field "$1" state_format)" = "$(field "$prefix" state_format)" ] ||
    fail "$(name_of "$1") stores its state in another format than the installed $(name_of "$prefix")" "$2"
}

is_current() { [ "$(readlink "$prefix")" = "$versions/$name" ]; }

# Does all that has to be done before the link changes.
prepare() {
  ensure_nftables 9>&-
  copy_folder
  move_old_environment
  if [ -e "$prefix" ] && ! is_current; then set_link "$versions/previous" "$(readlink "$prefix")"; fi
}

# Fails if the service does not start with the new version.
restart_if_started() { ! service_is_started || restart_service; }

install_folder() {
  check_prefix
  check_folder
  prepare
  if is_current && daemon_runs_this_version; then outdated=no; else outdated=yes; fi
  is_current || set_link "$prefix" "$versions/$name"
  add_public_links
  if [ $outdated = yes ] && ! restart_if_started; then
    set --
    [ ! -d "$versions/previous" ] || set -- "to roll back, run \`sudo $prefix/install go-back\`"
    fail "smegmesh $name is installed, but restarting the service has failed" "$@"
  fi
  delete_unused_versions
  echo "smegmesh $name is installed in $prefix."
  note_missing_ipv6
  daemon_runs_this_version || cat <<'END'
What to run next:
  to make a mesh with a server that ssh reaches:  sudo smeg-cli add root@HOST
  to make a mesh without ssh:                     sudo smeg-cli up
  to join a mesh:                                 the command that `sudo smeg-cli up` prints on its first machine
END
}

upgrade() {
  check_prefix
  check_folder
  plainly="to install without automatic rollback, run the installer without \`upgrade\`"
  has_systemd || fail "this machine has no systemd, and so cannot roll back automatically" "$plainly"
  is_installation "$prefix" || fail "smegmesh is not installed in $prefix" "$plainly"
  require_same_state_format "$here" "$plainly"
  if is_current; then
    install_folder
    return
  fi
  prepare
  start_timer
  set_link "$prefix" "$versions/$name"
  add_public_links
  if ! restart_if_started; then
    go_back
    fail "restarting the service with $name has failed, so the machine has rolled back to ${before##*/}" \
      "see \`journalctl --unit smeg-node\`"
  fi
  echo "smegmesh $name is installed. To keep it, run \`sudo $prefix/install confirm\` within $seconds seconds."
}

confirm() {
  is_pending || fail "no upgrade is pending" "\`journalctl --unit smeg-go-back\` shows whether one was rolled back"
  remove_timer
  delete_unused_versions
  echo "smegmesh $(name_of "$prefix") stays installed."
}

# This runs no program of the version that it leaves. After an interruption it can be run again.
# Versions before 2.0 would neither read nor remove these tables, and the kernel would go on recording.
remove_connection_logs() {
  has nft || return 0
  nft list tables | sed -n 's/^table inet smeg-connections-/delete &/p' | nft -f - ||
    echo "note: the tables smeg-connections-* stay until the next boot" >&2
}

go_back() {
  [ -d "$versions/previous" ] || fail "$versions has no earlier version"
  before=$(readlink "$versions/previous")
  require_same_state_format "$before" "see \`smeg-cli manual upgrade\`"
  set_link "$prefix" "$before"
  # An earlier version may not know these files, and would never remove them. Others install them with their service.
  for file in system-generators/smeg-mounts-generator networkd.conf.d/10-smegmesh.conf; do
    [ ! -w "/usr/local/lib/systemd/$file" ] || rm "/usr/local/lib/systemd/$file"
  done
  restarted=yes
  if service_is_started || { has_systemd && systemctl --quiet is-enabled smeg-node 2>/dev/null; }; then
    # Versions without a manifest cannot adopt a wireguard-go of the user smeg-node.
    if has_systemd && [ ! -e "$before/manifest" ]; then
      stop_service_and_tunnels
      give_state_to_root
    fi
    restart_service || restarted=no
  fi
  case ${before##*/} in [01].*) remove_connection_logs ;; esac
  remove_timer
  rm "$versions/previous"
  [ $restarted = yes ] || fail "smegmesh ${before##*/} is installed again, but restarting the service has failed" \
    "see \`journalctl --unit smeg-node\`"
  echo "smegmesh ${before##*/} is installed again."
}

uninstall() {
  if is_installation "$prefix"; then
    cli service remove || fail "the service could not be removed, so smegmesh stays installed"
    mkdir -p "$versions"
    move_old_environment
  elif [ ! -d "$versions" ]; then
    echo "smegmesh is not installed in $prefix."
    return
  fi
  remove_timer
  remove_public_links
  [ ! -L "$prefix" ] || rm "$prefix"
  rm -rf "$versions/previous" "$versions/unfinished"
  delete_unused_versions
  echo "smegmesh was removed. The configuration and the keys stay in /etc/smegmesh and /var/lib/smegmesh."
  if [ -z "$(ls -A "$versions")" ]; then
    rmdir "$versions"
  else
    echo "note: $versions stays, because a process uses it or it contains other files. Delete it later." >&2
  fi
}

read_arguments() {
  action=install prefix=$(default_prefix) seconds=120 unless_confirmed=no
  while [ $# != 0 ]; do
    case $1 in
      install | upgrade | confirm | go-back | uninstall | check | check-prefix) action=$1 ;;
      -h | --help) action=help ;;
      --prefix=*) prefix=${1#*=} ;;
      --confirm-within=*) seconds=${1#*=} ;;
      --prefix | --confirm-within)
        [ $# != 1 ] || fail "$1 needs a value"
        if [ "$1" = --prefix ]; then prefix=$2; else seconds=$2; fi
        shift
        ;;
      --optional-nftables) ;; # Accepted for existing scripts, and ignored.
      --unless-confirmed) unless_confirmed=yes ;;
      *) fail "unknown argument: $1" "see \`$0 --help\`" ;;
    esac
    shift
  done
  case $seconds in '' | 0* | *[!0-9]*) fail "--confirm-within needs a positive number of seconds" ;; esac
  prefix=${prefix%/}
  # The prefix becomes a part of units, where other characters have a meaning.
  case $prefix in '' | [!/]* | */ | */. | */.. | *[!A-Za-z0-9/._+-]*)
    fail "'$prefix' cannot be the prefix" "give the absolute path of a folder, in letters, digits and . _ + -"
    ;;
  esac
  versions=$prefix.versions
}

main() {
  read_arguments "$@"
  here=$(dirname "$(readlink -f "$0")")
  cd /
  case $action in help | check | check-prefix) ;; *) begin_changes ;; esac
  case $action in
    help) usage ;;
    check) check ;;
    check-prefix) check_prefix ;;
    install) install_folder ;;
    upgrade) upgrade ;;
    confirm) confirm ;;
    go-back) if [ $unless_confirmed = no ] || is_pending; then go_back; fi ;;
    uninstall) uninstall ;;
  esac
}

# All forms but the last are for the other scripts of the sources. This one cannot use their code, as it is also sent alone.
case ${1-} in
  apt-install) shift && apt_install "$@" 3>&1 ;;
  package-manager) package_manager ;;
  space-problems) needed_megabytes=$2 && space_problems "$3" ;;
  add-python)
    versions=${3%/*}
    begin_changes
    add_python "$2" "$3"
    ;;
  delete-unused-pythons)
    versions=$2
    begin_changes
    delete_unused_pythons
    [ ! -d "$versions" ] || [ -n "$(ls -A "$versions")" ] || rmdir "$versions"
    ;;
  *) main "$@" ;;
esac </dev/null
