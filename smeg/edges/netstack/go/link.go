package main

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/tun"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/link/channel"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

const (
	nic            = 1
	queueLength    = 8192
	maxHandshakes  = 512 // Several times what the daemon allows one source.
	sampleInterval = 200 * time.Millisecond
)

type pathMTU struct {
	Prefix netip.Prefix
	MTU    int
}

type linkSettings struct {
	MTU       uint32
	Addresses []netip.Addr
	Paths     []pathMTU // The first match counts.
}

// node joins the TCP/IP stack to WireGuard, for which it is a tun.Device.
type node struct {
	options
	stack    *stack.Stack
	link     *channel.Endpoint
	events   chan tun.Event
	settings atomic.Pointer[linkSettings]

	outgoing []byte   // The packet that Read took from the stack last.
	unsent   splitter // What is left of it.

	sampling  sync.Mutex
	sampled   map[netip.Addr]bool
	sampledAt time.Time
}

func newNode(given options) *node {
	n := &node{options: given, link: channel.New(queueLength, given.MTU, ""), events: make(chan tun.Event, 1)}
	n.settings.Store(&linkSettings{})
	n.stack = stack.New(stack.Options{
		NetworkProtocols:   []stack.NetworkProtocolFactory{ipv4.NewProtocol, ipv6.NewProtocol},
		TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol, icmp.NewProtocol4, icmp.NewProtocol6},
		HandleLocal:        true,
	})
	sack := tcpip.TCPSACKEnabled(true)
	n.stack.SetTransportProtocolOption(tcp.ProtocolNumber, &sack)
	withoutRACK := tcpip.TCPRecovery(0) // With RACK, sending is slower.
	n.stack.SetTransportProtocolOption(tcp.ProtocolNumber, &withoutRACK)
	// gVisor passes no SYN from TIME-WAIT to a forwarder, so a client that reuses its port waits for the state to end.
	// It can be short, because WireGuard drops duplicated packets.
	timeWait := tcpip.TCPTimeWaitTimeoutOption(time.Second)
	n.stack.SetTransportProtocolOption(tcp.ProtocolNumber, &timeWait)
	n.stack.SetTransportProtocolHandler(tcp.ProtocolNumber, tcp.NewForwarder(n.stack, 0, maxHandshakes, n.accept).HandlePacket)
	n.stack.CreateNIC(nic, offloadingLink{n.link})
	n.stack.AddRoute(tcpip.Route{Destination: header.IPv4EmptySubnet, NIC: nic})
	n.stack.AddRoute(tcpip.Route{Destination: header.IPv6EmptySubnet, NIC: nic})
	return n
}

func (n *node) configure(wanted *linkSettings) error {
	before := n.settings.Swap(wanted)
	if wanted.MTU != n.link.MTU() {
		n.link.SetMTU(wanted.MTU)
		n.events <- tun.EventMTUUpdate
	}
	for _, ip := range before.Addresses {
		if !slices.Contains(wanted.Addresses, ip) {
			n.stack.RemoveAddress(nic, inStack(ip))
		}
	}
	for _, ip := range wanted.Addresses {
		if !slices.Contains(before.Addresses, ip) {
			address := tcpip.ProtocolAddress{Protocol: family(ip), AddressWithPrefix: inStack(ip).WithPrefix()}
			if failure := n.stack.AddProtocolAddress(nic, address, stack.AddressProperties{}); failure != nil {
				return errors.New(failure.String())
			}
		}
	}
	return nil
}

func (n *node) File() *os.File           { return nil }
func (n *node) Name() (string, error)    { return "netstack", nil }
func (n *node) MTU() (int, error)        { return int(n.link.MTU()), nil }
func (n *node) Events() <-chan tun.Event { return n.events }
func (n *node) BatchSize() int           { return conn.IdealBatchSize }
func (n *node) Close() error             { return nil }

// Read waits for the stack's outgoing packets. Only one goroutine may call it.
func (n *node) Read(buffers [][]byte, sizes []int, offset int) (count int, _ error) {
	for count < len(buffers) {
		if n.unsent.hasMore {
			sizes[count] = n.unsent.next(buffers[count][offset:])
			count++
			continue
		}
		p, mss, isTaken := n.takeOutgoing(count)
		if !isTaken {
			break
		}
		whole, isSegment := p.asSegment()
		if !isSegment {
			sizes[count] = copy(buffers[count][offset:], p.data)
			count++
		} else if parts, mtu := split(whole, mss), n.mtuTo(p.destination); parts.largestPart() <= mtu {
			n.unsent = parts
		} else {
			n.deliver(tooBig(p, mtu))
			continue
		}
		n.sample(p, p.destination)
	}
	noteBatch(count)
	return count, nil
}

// takeOutgoing waits only if no packets are `ready` to leave. Its packet is valid until the next call.
func (n *node) takeOutgoing(ready int) (p packet, mss int, isTaken bool) {
	queued := n.link.Read()
	if queued == nil && ready == 0 {
		queued = n.link.ReadContext(context.Background())
	}
	if queued == nil {
		return packet{}, 0, false
	}
	defer queued.DecRef()
	n.outgoing = n.outgoing[:0]
	for _, part := range queued.AsSlices() {
		n.outgoing = append(n.outgoing, part...)
	}
	return parse(n.outgoing), int(queued.GSOOptions.MSS), true
}

// Write takes decrypted packets. The daemon judges new TCP connections in accept, and other requests here.
func (n *node) Write(buffers [][]byte, offset int) (int, error) {
	packets := make([]packet, 0, conn.IdealBatchSize)
	for _, each := range buffers {
		packets = append(packets, parse(each[offset:]))
	}
	for len(packets) > 0 {
		p := packets[0]
		packets = packets[1:]
		n.sample(p, p.source)
		switch first, isSegment := p.asSegment(); {
		case isSegment:
			joined, count := join(first, packets)
			packets = packets[count:]
			n.deliverView(joined)
		case p.hasEchoID(n.EchoID) && !p.isEchoRequest():
			n.Echo.send(p.data)
		case p.protocol == protocolTCP, p.isICMPResponse(), p.hasEchoID(n.EchoID), p.hasEchoData(n.SelfTest):
			n.deliver(p.data)
		case p.isEchoRequest():
			n.Streams.send(append([]byte("packet "+p.source.String()+" "), p.data...))
		}
	}
	noteBatch(len(buffers))
	return len(buffers), nil
}

func (n *node) mtuTo(destination netip.Addr) int {
	for _, path := range n.settings.Load().Paths {
		if path.Prefix.Contains(destination) {
			return path.MTU
		}
	}
	return maxMessage
}

func (n *node) deliver(data []byte) { n.deliverView(buffer.NewViewWithData(data)) }

// deliverView gives the view to the stack, which releases it.
func (n *node) deliverView(view *buffer.View) {
	protocol := family(parse(view.AsSlice()).source)
	queued := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithView(view)})
	n.link.InjectInbound(protocol, queued)
	queued.DecRef()
}

func (n *node) sendPacket(data []byte, _ net.Conn) {
	var list stack.PacketBufferList
	list.PushBack(stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(data)}))
	n.link.WritePackets(list)
	list.DecRef()
}

// sample tells the daemon which addresses are in use, except for its routine tests.
func (n *node) sample(p packet, remote netip.Addr) {
	if p.hasEchoID(n.EchoID) || p.hasEchoData(n.RoutineTest) {
		return
	}
	n.sampling.Lock()
	defer n.sampling.Unlock()
	if time.Since(n.sampledAt) > sampleInterval {
		n.sampled, n.sampledAt = map[netip.Addr]bool{}, time.Now()
	}
	if !n.sampled[remote] {
		n.sampled[remote] = true
		address := remote.As16()
		n.Sample.send(address[:])
	}
}
