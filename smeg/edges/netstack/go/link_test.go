package main

import (
	"bytes"
	"io"
	"math/rand"
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
)

func nodeAt(ip netip.Addr, paths ...pathMTU) *node {
	n := newNode(options{Streams: -1, Echo: -1, Sample: -1, MTU: 1420, EchoID: 7, SelfTest: "own", RoutineTest: "own"})
	n.configure(&linkSettings{1420, []netip.Addr{ip}, paths})
	return n
}

func carry(t *testing.T, from, to *node, mtu int) {
	for buffers, sizes := [][]byte{make([]byte, maxMessage)}, []int{0}; ; {
		if count, _ := from.Read(buffers, sizes, 0); count > 0 {
			if sizes[0] > mtu {
				t.Errorf("a packet has %d bytes", sizes[0])
			}
			to.Write([][]byte{buffers[0][:sizes[0]]}, 0)
		}
	}
}

func TestTCPObeysThePathMTU(t *testing.T) {
	for _, text := range []string{"10.0.0.1/24", "fd00::1/64"} {
		prefix := netip.MustParsePrefix(text)
		there := prefix.Addr().Next()
		client, server := nodeAt(prefix.Addr(), pathMTU{prefix, 1280}), nodeAt(there)
		go carry(t, client, server, 1280)
		go carry(t, server, client, 1280)
		address, sent := tcpip.FullAddress{Addr: inStack(there), Port: 80}, bytes.Repeat([]byte("0123456"), 30000)
		listener, _ := gonet.ListenTCP(server.stack, address, family(there))
		sender, _ := gonet.DialTCP(client.stack, address, family(there))
		go func() { sender.Write(sent); sender.Close() }()
		receiver, _ := listener.Accept()
		if received, err := io.ReadAll(receiver); !bytes.Equal(received, sent) {
			t.Errorf("%s: got %d bytes, and %v", text, len(received), err)
		}
	}
}

func TestUnreadDataOutlastsTimeWait(t *testing.T) {
	here := netip.MustParseAddr("fd00::1")
	client, server := nodeAt(here), nodeAt(here.Next())
	go carry(t, client, server, 1420)
	go carry(t, server, client, 1420)
	address, sent := tcpip.FullAddress{Addr: inStack(here.Next()), Port: 80}, bytes.Repeat([]byte("0123456"), 3000)
	listener, _ := gonet.ListenTCP(server.stack, address, family(here))
	receiver, _ := gonet.DialTCP(client.stack, address, family(here))
	endpoint := client.stack.RegisteredEndpoints()[0]
	receiver.CloseWrite()
	sender, _ := listener.Accept()
	io.ReadAll(sender)
	sender.Write(sent)
	sender.Close()
	for len(client.stack.RegisteredEndpoints()) > 0 {
		endpoint.Wait() // It returns when TIME-WAIT begins, and again when it ends.
	}
	if received, err := io.ReadAll(receiver); !bytes.Equal(received, sent) || err != nil {
		t.Errorf("got %d bytes, and %v", len(received), err)
	}
}

func TestDamagedPacketsGetNoEchoReply(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	for _, text := range []string{"10.0.0.1", "fd00::1"} {
		own := netip.MustParseAddr(text)
		n, sound := nodeAt(own), tooBig(packet{data: make([]byte, 128), source: own, destination: own.Next()}, 1280)
		for range 20000 {
			data := bytes.Clone(sound)
			data[random.Intn(48)] = byte(random.Intn(256))
			n.Write([][]byte{data, data[:random.Intn(len(data))]}, 0)
		}
		if sent := n.stack.Stats().ICMP; sent.V4.PacketsSent.EchoReply.Value()+sent.V6.PacketsSent.EchoReply.Value() > 0 {
			t.Errorf("%s has replied", text)
		}
	}
}
