package main

import (
	"net/netip"
	"syscall"
	"testing"
	"time"
)

func TestATunnelTestSurvivesTheLossOfItsFirstRequest(t *testing.T) {
	here := netip.MustParseAddr("fd00::1")
	client, server := nodeAt(here), nodeAt(here.Next())
	pair, _ := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET, 0)
	daemon := adopt(pair[0])
	defer daemon.Close()
	client.serveDaemon([]byte("ping [fd00::2]:1 "+client.SelfTest), adopt(pair[1]))

	client.Read([][]byte{make([]byte, maxMessage)}, []int{0}, 0) // This request is lost.
	go carry(t, client, server, 1420)
	go carry(t, server, client, 1420)

	result := make([]byte, 64)
	daemon.SetReadDeadline(time.Now().Add(30 * time.Second))
	if size, err := daemon.Read(result); string(result[:size]) != "ok" {
		t.Errorf("got %q, and %v", result[:size], err)
	}
}
