#!/bin/sh
# patched-go.sh ARGUMENT...: runs Go on a temporary copy of this module, in which wireguard-go is patched.
#
# Every build of smeg-netstack and wireguard-go uses this. Paths in the arguments must be absolute. $GO names the Go to run.
set -eu

# With -trimpath, neither the programs nor Go's build cache depend on the name of the temporary folder.
export CGO_ENABLED=0 GOWORK=off GOFLAGS='-mod=vendor -trimpath -buildvcs=false'
module=$(CDPATH='' cd "$(dirname "$0")" && pwd)
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
trap 'exit 1' HUP INT TERM
cp -R "$module"/* "$copy"
cd "$copy"
rm unpatched.go
"${GO:-go}" mod vendor

# edit FILE SED_SCRIPT. sed itself succeeds if a pattern matches nothing.
edit() {
  file=vendor/golang.zx2c4.com/wireguard/$1
  before=$(cat "$file")
  sed -i "$2" "$file"
  if [ "$(cat "$file")" = "$before" ]; then
    printf '%s\n' "$2" "the patch above no longer applies to $1 of wireguard-go" >&2
    exit 1
  fi
}

# This script and unpatched.go can go when a plain `go test` passes bind_test.go with the locked wireguard-go.

# After an IPv4 packet, the reused address has a length of 4, so the next IPv6 packet keeps 12 bytes of an earlier one.
edit conn/bind_std.go 's/copy(ua\.IP, as16\[:\])/copy(ua.IP[:16], as16[:])/'

# With GRO, a packet loses the local address that it was sent to. The reply then does not come from a floating IP.
edit conn/bind_std.go '/msgs\[n\]\.Addr = msg\.Addr/a\
msgs[n].NN = copy(msgs[n].OOB, msg.OOB[:msg.NN])'

# That address or its route may be gone when the reply is sent. Like the kernel, use the best source then.
edit conn/bind_std.go '/^\tif retried {/i\
if to := endpoint.(*StdNetEndpoint); err != nil && len(to.src) > 0 {\
  err = s.Send(bufs, &StdNetEndpoint{AddrPort: to.AddrPort})\
}'

# The arrival interface may have no route back, and IPv4 then takes the sender for a neighbour. So the kernel chooses the
# interface, unless an address is link-local. The endpoint keeps the index, by which wireguard-go notices a changed route.
edit conn/sticky_linux.go '/\*control = append(\*control, ep\.src\.\.\.)/a\
if src := ep.SrcIP(); src.IsValid() && !src.IsLinkLocalUnicast() && !ep.DstIP().IsLinkLocalUnicast() {\
  info := unsafe.Pointer(&(*control)[unix.CmsgLen(0)])\
  if src.Is4() {\
    (*unix.Inet4Pktinfo)(info).Ifindex = 0\
  } else {\
    (*unix.Inet6Pktinfo)(info).Ifindex = 0\
  }\
}'

# This poll of the link's state would cause most wake-ups of an idle host. Netlink reports a link that comes up, but the
# poll's outdated "down" may arrive after that, so it stays quick while it takes the link to be down.
edit tun/tun_linux.go 's/time\.After(time\.Second)/time.After(map[int]time.Duration{down: time.Second, up: time.Minute}[last])/'

if ! "${GO:-go}" "$@"; then
  [ ! -d testdata ] || cp -R testdata "$module" # Fuzzing saves a failing input there.
  exit 1
fi
