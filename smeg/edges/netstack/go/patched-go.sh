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

# After an IPv4 packet, the reused address has a length of 4, so the next IPv6 packet keeps 12 bytes of an earlier one.
# This script and unpatched.go can go when a plain `go test` passes bind_test.go with the locked wireguard-go.
sed -i 's/copy(ua\.IP, as16\[:\])/copy(ua.IP[:16], as16[:])/' vendor/golang.zx2c4.com/wireguard/conn/bind_std.go

if ! "${GO:-go}" "$@"; then
  [ ! -d testdata ] || cp -R testdata "$module" # Fuzzing saves a failing input there.
  exit 1
fi
