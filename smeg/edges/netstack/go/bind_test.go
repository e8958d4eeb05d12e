package main

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/conn"
)

func TestAnIPv6PacketReachesItsAddressAfterAnIPv4Packet(t *testing.T) {
	receiver, err := net.ListenUDP("udp6", &net.UDPAddr{IP: net.IPv6loopback})
	if err != nil {
		t.Skip("no IPv6 on loopback: ", err)
	}
	defer receiver.Close()
	other, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	bind := conn.NewStdNetBind()
	if _, _, err := bind.Open(0); err != nil {
		t.Fatal(err)
	}
	defer bind.Close()
	send := func(to netip.AddrPort) error { return bind.Send([][]byte{{1}}, &conn.StdNetEndpoint{AddrPort: to}) }

	ipv6, ipv4 := receiver.LocalAddr().(*net.UDPAddr).AddrPort(), other.LocalAddr().(*net.UDPAddr).AddrPort()
	// Loopback has no second IPv6 address. The kernel refuses this one, but the bind has used it by then.
	mapped := netip.AddrPortFrom(netip.AddrFrom16(ipv4.Addr().As16()), ipv4.Port())
	receiver.SetReadDeadline(time.Now().Add(10 * time.Second))
	for range 20 { // A sync.Pool does not always return what it was given last.
		send(mapped)
		if err := send(ipv4); err != nil {
			t.Fatal(err)
		}
		if err := send(ipv6); err != nil {
			t.Fatal(err)
		}
		if _, err := receiver.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAReplyComesFromTheAddressThatWasAsked(t *testing.T) {
	bind := conn.NewStdNetBind()
	receivers, port, err := bind.Open(0)
	if err != nil {
		t.Fatal(err)
	}
	defer bind.Close()
	// A connected socket accepts only replies from this address, which is not the default source on loopback.
	client, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 2), Port: int(port)})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Write([]byte{1}); err != nil {
		t.Fatal(err)
	}

	packets, senders := make([][]byte, bind.BatchSize()), make([]conn.Endpoint, bind.BatchSize())
	for i := range packets {
		packets[i] = make([]byte, 1500)
	}
	receiveIPv4 := receivers[0]
	if _, err := receiveIPv4(packets, make([]int, len(packets)), senders); err != nil {
		t.Fatal(err)
	}
	if err := bind.Send([][]byte{{2}}, senders[0]); err != nil {
		t.Fatal(err)
	}
	client.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}
