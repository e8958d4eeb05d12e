#!/bin/sh
# laptop.sh COMMAND...: sets a guest up like a developer's laptop, and runs the command there.
# It fails if the command fails, or has changed the laptop's network or its daemon.
set -eu
grep -q ' EXCHANGE=' /proc/cmdline || { echo 'This changes the whole machine, so it only runs in a guest.' >&2; exit 2; }
programs=$(dirname "$0")/../../.venv/bin
export PATH="$PATH:/usr/sbin:/sbin"

# The sysctls of Ubuntu, and an uplink on which nobody answers.
sysctl -qw net.ipv4.conf.all.rp_filter=2 net.ipv4.conf.default.rp_filter=2 net.ipv4.conf.default.promote_secondaries=1 \
  net.ipv4.conf.default.accept_source_route=0 net.ipv6.conf.all.use_tempaddr=2 net.ipv6.conf.default.use_tempaddr=2
ip link add name wlan0 up type dummy
ip address add 192.168.1.23/24 dev wlan0
ip route add default via 192.168.1.1
echo 'nameserver 127.0.0.53' >/etc/resolv.conf
printf '127.0.0.1 localhost\n::1 localhost\n127.0.1.1 guest\n' >/etc/hosts

# What Docker does when it starts.
modprobe br_netfilter
sysctl -qw net.ipv4.ip_forward=1
ip link add name docker0 up type bridge
ip address add 172.17.0.1/16 dev docker0
iptables-restore <<END
*filter
:FORWARD DROP
:DOCKER -
:DOCKER-ISOLATION-STAGE-1 -
:DOCKER-ISOLATION-STAGE-2 -
:DOCKER-USER -
-A FORWARD -j DOCKER-USER
-A FORWARD -j DOCKER-ISOLATION-STAGE-1
-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A FORWARD -o docker0 -j DOCKER
-A FORWARD -i docker0 -j ACCEPT
-A DOCKER-ISOLATION-STAGE-1 -i docker0 ! -o docker0 -j DOCKER-ISOLATION-STAGE-2
-A DOCKER-ISOLATION-STAGE-2 -o docker0 -j DROP
COMMIT
*nat
:DOCKER -
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
COMMIT
END

# The conntrack table of a machine with 1 GB.
sysctl -qw net.netfilter.nf_conntrack_buckets=8192 net.netfilter.nf_conntrack_max=8192

# The developer's own mesh, with the default ports, socket and state folder.
"$programs/smeg-cli" up --no-invite >/run/laptop-up 2>&1 || { cat /run/laptop-up >&2; exit 1; }

# The IPv4 address and the tables of the mesh come a moment later.
last=
for _ in $(seq 20); do
  now=$(ip -brief address; nft --stateless list ruleset 2>&1)
  [ "$now" != "$last" ] || break
  last=$now
  sleep 3
done

conntrack=$(sysctl -n net.netfilter.nf_conntrack_buckets net.netfilter.nf_conntrack_max | xargs)
[ "$conntrack" = '65536 65536' ] || { echo "The daemon has left conntrack's limits at $conntrack." >&2; exit 1; }

describe() {
  ps -C smeg-node -o pid=,args=
  "$programs/smeg-cli" list-meshes
  "$programs/smeg-cli" status | head -n 1
  wg show all public-key
  ip -brief address
  ip -4 rule; ip -6 rule; ip route
  nft --stateless list ruleset 2>&1
  sysctl --all --pattern 'forward|rp_filter|bridge-nf|nf_conntrack_(max|buckets)'
  find /etc/smegmesh /var/lib/smegmesh /run/smegmesh 2>&1 | sort
  cat /etc/hosts /etc/resolv.conf
}

describe >/run/laptop-before
status=0
"$@" || status=$?
describe | diff -u /run/laptop-before - || { echo 'The command has changed the laptop.' >&2; exit 1; }
exit $status
