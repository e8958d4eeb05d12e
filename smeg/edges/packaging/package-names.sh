# shellcheck shell=sh
# Tells needs.sh and install_hints.py how this machine's distribution names and installs packages. All other files use
# Debian's names. Source it with $0 set to a file in this folder.

has() { command -v "$1" >/dev/null; }

manager=$(sh "$(dirname "$0")/install.sh" package-manager)

install_command() {
  case $manager in
    apt-get) echo "sudo apt-get update && sudo apt-get install $*" ;;
    pacman) echo "sudo pacman -S --needed $*" ;;
    *) echo "sudo $manager install $*" ;;
  esac
}

# _by_manager DNF PACMAN ZYPPER
_by_manager() {
  case $manager in
    dnf | yum) echo "$1" ;;
    pacman) echo "$2" ;;
    zypper) echo "$3" ;;
  esac
}

# _python_part DEBIAN_PACKAGE DNF_SUFFIX ZYPPER_SUFFIX names a part of $python. Arch has all parts in one package.
_python_part() {
  versioned=${1%-*}
  for_dnf=$versioned
  [ "${python##*/}" != python3 ] || for_dnf=python3
  _by_manager "$for_dnf-$2" python "python3${versioned#python3.}-$3"
}

# Prints this machine's name for a Debian package, or nothing if that is not known.
local_name() {
  if [ "$manager" = apt-get ]; then
    echo "$1"
    return
  fi
  case $1 in
    cmake | curl | gcc | git | graphviz | make | nftables | tar | util-linux | wireguard-tools) _by_manager "$1" "$1" "$1" ;;
    g++) _by_manager gcc-c++ gcc gcc-c++ ;;
    hostname) _by_manager hostname inetutils hostname ;;
    iproute2) _by_manager iproute iproute2 iproute2 ;;
    iputils-ping) _by_manager iputils iputils iputils ;;
    libc6-dev) _by_manager glibc-devel glibc glibc-devel ;;
    libffi-dev) _by_manager libffi-devel libffi libffi-devel ;;
    libssl-dev) _by_manager openssl-devel openssl libopenssl-devel ;;
    libzmq3-dev) _by_manager zeromq-devel zeromq zeromq-devel ;;
    mount) _by_manager util-linux util-linux util-linux ;;
    openssh-client) _by_manager openssh-clients openssh openssh-clients ;;
    pkg-config) _by_manager pkgconf-pkg-config pkgconf pkg-config ;;
    procps) _by_manager procps-ng procps-ng procps ;;
    python3) _by_manager python3 python python3 ;;
    python3.*-dev) _python_part "$1" devel devel ;;
    python3.*-venv) _python_part "$1" libs base ;;
  esac
}

# python_remedy VERSION says in one line how to get that Python. Debian 12 and 13 and Ubuntu 24.04 have no package of it.
python_remedy() {
  case $manager in
    apt-get) package=$(install_command "python$1" "python$1-venv") ;;
    dnf | yum) package=$(install_command "python$1") ;;
    zypper) package=$(install_command "python3${1#3.}") ;;
    *) package='' ;;
  esac
  [ -z "$package" ] || printf 'if the system has a package of it, run `%s`; otherwise ' "$package"
  echo "get micromamba (https://mamba.readthedocs.io), and run as root" \
    "\`micromamba create -y -c conda-forge -p /usr/local/python$1 python=$1 &&" \
    "ln -s /usr/local/python$1/bin/python$1 /usr/local/bin/\`"
}
