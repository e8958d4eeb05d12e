package main

import (
	"bytes"
	"io"
	"math/rand"
	"net/netip"
	"sync/atomic"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
)

var bothVersions = []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")}

func nodeAt(ip netip.Addr, paths ...pathMTU) *node {
	n := newNode(options{Streams: -1, Echo: -1, Sample: -1, MTU: 1420, EchoID: 7, SelfTest: "own", RoutineTest: "own"})
	n.configure(&linkSettings{1420, []netip.Addr{ip}, paths})
	return n
}

func carry(t *testing.T, from, to *node, mtu int) { carryWith(t, from, to, mtu, func([]byte) {}) }

// carryWith lets `meddle` change each packet. Its batches are smaller than a segment of the stack.
func carryWith(t *testing.T, from, to *node, mtu int, meddle func([]byte)) {
	const offset, batchSize = 16, 25
	buffers, sizes := make([][]byte, batchSize), make([]int, batchSize)
	for i := range buffers {
		buffers[i] = make([]byte, maxMessage)
	}
	for {
		count, _ := from.Read(buffers, sizes, offset)
		var batch [][]byte
		for i, size := range sizes[:count] {
			if size > mtu {
				t.Errorf("a packet has %d bytes", size)
			}
			meddle(buffers[i][offset:][:size])
			batch = append(batch, buffers[i][:offset+size])
		}
		to.Write(batch, offset)
	}
}

// transfer sends a megabyte that does not repeat.
func transfer(t *testing.T, client, server *node) {
	there, sent := server.settings.Load().Addresses[0], make([]byte, 1<<20)
	rand.New(rand.NewSource(1)).Read(sent)
	address := tcpip.FullAddress{Addr: inStack(there), Port: 80}
	listener, _ := gonet.ListenTCP(server.stack, address, family(there))
	sender, err := gonet.DialTCP(client.stack, address, family(there))
	if err != nil {
		t.Fatal(err)
	}
	go func() { sender.Write(sent); sender.Close() }()
	receiver, _ := listener.Accept()
	if received, err := io.ReadAll(receiver); !bytes.Equal(received, sent) {
		t.Errorf("%s: got %d bytes, and %v", there, len(received), err)
	}
}

func TestTCPObeysThePathMTU(t *testing.T) {
	for _, text := range []string{"10.0.0.1/24", "fd00::1/64"} {
		prefix := netip.MustParsePrefix(text)
		there := prefix.Addr().Next()
		client, server := nodeAt(prefix.Addr(), pathMTU{prefix, 1280}), nodeAt(there)
		go carry(t, client, server, 1280)
		go carry(t, server, client, 1280)
		transfer(t, client, server)
	}
}

func TestTheStacksHandleFewerSegmentsThanTheWireCarries(t *testing.T) {
	for _, here := range bothVersions {
		client, server := nodeAt(here), nodeAt(here.Next())
		var carried atomic.Uint64
		go carryWith(t, client, server, 1420, func([]byte) { carried.Add(1) })
		go carry(t, server, client, 1420)
		transfer(t, client, server)
		sent, received := client.stack.Stats().TCP.SegmentsSent.Value(), server.stack.Stats().TCP.ValidSegmentsReceived.Value()
		if max(sent, received) > carried.Load()/3 {
			t.Errorf("%s: %d sent, %d carried, %d received", here, sent, carried.Load(), received)
		}
	}
}

func TestDamagedContentIsSentAgain(t *testing.T) {
	for _, here := range bothVersions {
		client, server := nodeAt(here), nodeAt(here.Next())
		count := 0
		go carryWith(t, client, server, 1420, func(data []byte) {
			if count++; count%200 == 0 {
				data[len(data)-1]++
			}
		})
		go carry(t, server, client, 1420)
		transfer(t, client, server)
		if server.stack.Stats().TCP.ChecksumErrors.Value() == 0 {
			t.Errorf("%s: the stack saw no damage", here)
		}
	}
}

func TestANodeReachesItself(t *testing.T) {
	for _, here := range bothVersions {
		n := nodeAt(here)
		transfer(t, n, n)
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
	for _, own := range bothVersions {
		n, sound := nodeAt(own), tooBig(packet{data: make([]byte, 128), source: own, destination: own.Next()}, 1280)
		for range 20000 {
			data := bytes.Clone(sound)
			data[random.Intn(48)] = byte(random.Intn(256))
			n.Write([][]byte{data, data[:random.Intn(len(data))]}, 0)
		}
		if sent := n.stack.Stats().ICMP; sent.V4.PacketsSent.EchoReply.Value()+sent.V6.PacketsSent.EchoReply.Value() > 0 {
			t.Errorf("%s has replied", own)
		}
	}
}
