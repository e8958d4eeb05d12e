package main

// patched-go.sh leaves this file out. So a plain `go build` gives another source hash, and counts as outdated.
