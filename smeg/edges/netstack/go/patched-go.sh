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

# This script and unpatched.go can go when a plain `go test` passes bind_test.go with the locked wireguard-go.
sed -i '
  # After an IPv4 packet, the reused address has a length of 4, so the next IPv6 packet keeps 12 bytes of an earlier one.
  s/copy(ua\.IP, as16\[:\])/copy(ua.IP[:16], as16[:])/

  # With GRO, a packet loses the local address that it was sent to. The reply then does not come from a floating IP.
  /msgs\[n\]\.Addr = msg\.Addr/a\
msgs[n].NN = copy(msgs[n].OOB, msg.OOB[:msg.NN])

  # That address or its route may be gone when the reply is sent. Like the kernel, use the best source then.
  /^\tif retried {/i\
if to := endpoint.(*StdNetEndpoint); err != nil && len(to.src) > 0 {\
  err = s.Send(bufs, &StdNetEndpoint{AddrPort: to.AddrPort})\
}
' vendor/golang.zx2c4.com/wireguard/conn/bind_std.go

if ! "${GO:-go}" "$@"; then
  [ ! -d testdata ] || cp -R testdata "$module" # Fuzzing saves a failing input there.
  exit 1
fi
