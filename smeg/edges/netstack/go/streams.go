package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

const resendInterval = time.Second

// handle is the daemon's socket for one connection or ping, which ends when either side closes it.
type handle struct {
	*net.UnixConn
	context.Context
	attached chan net.Conn // The local end of the connection.
}

func newHandle(socket net.Conn) handle {
	lifetime, end := context.WithCancel(context.Background())
	h := handle{socket.(*net.UnixConn), lifetime, make(chan net.Conn, 1)}
	go func() {
		defer end()
		defer close(h.attached)
		data, rights := make([]byte, 1), make([]byte, syscall.CmsgSpace(4))
		if size, rightsSize, _, _, err := h.ReadMsgUnix(data, rights); err == nil && size > 0 {
			if local := attachedSocket(rights[:rightsSize]); local != nil {
				defer local.Close()
				h.attached <- local
				h.Read(rights)
			}
		}
	}()
	return h
}

func (n *node) serveDaemon(message []byte, socket net.Conn) {
	parts := bytes.SplitN(bytes.Clone(message), []byte(" "), 3)
	if kind := string(parts[0]); kind == "packet" {
		n.deliver(parts[2])
	} else if socket != nil {
		go n.dial(newHandle(socket), kind == "ping", string(parts[1]), parts[2])
	}
}

func (n *node) dial(h handle, isPing bool, destination string, echoData []byte) {
	defer h.Close()
	to, _ := netip.ParseAddrPort(destination)
	protocol, request, awaited := tcp.ProtocolNumber, byte(echoRequest6), waiter.WritableEvents
	if isPing && to.Addr().Is4() {
		protocol, request, awaited = icmp.ProtocolNumber4, echoRequest4, waiter.ReadableEvents
	} else if isPing {
		protocol, awaited = icmp.ProtocolNumber6, waiter.ReadableEvents
	}
	var queue waiter.Queue
	entry, ready := waiter.NewChannelEntry(awaited)
	queue.EventRegister(&entry)
	endpoint, failure := n.stack.NewEndpoint(protocol, family(to.Addr()), &queue)
	if failure == nil {
		defer endpoint.Close()
		failure = endpoint.Connect(tcpip.FullAddress{Addr: inStack(to.Addr()), Port: to.Port()})
	}
	sendPing := func() tcpip.Error {
		_, failure := endpoint.Write(bytes.NewReader(append([]byte{request, 7: 1}, echoData...)), tcpip.WriteOptions{})
		return failure
	}
	if failure == nil && isPing {
		failure = sendPing()
	}

	// A tunnel drops its queued packets when it changes its path, so its test is repeated. Other pings count the loss.
	var resend <-chan time.Time
	if isPing && bytes.HasPrefix(echoData, []byte(n.SelfTest)) {
		resend = time.Tick(resendInterval)
	}
	_, isConnecting := failure.(*tcpip.ErrConnectStarted)
	for isWaiting := isConnecting || failure == nil; isWaiting; {
		select {
		case <-resend:
			sendPing() // If this fails, an earlier request may still be answered.
		case <-ready:
			failure, isWaiting = endpoint.LastError(), false
		case <-h.Done():
			return
		}
	}
	if failure != nil {
		fmt.Fprint(h, failure.String())
		return
	}
	fmt.Fprint(h, "ok")
	if local, isAttached := <-h.attached; isAttached {
		splice(h, local, &queue, endpoint)
	}
}

// accept answers a SYN only after the daemon has attached a local socket, and otherwise resets the connection.
func (n *node) accept(request *tcp.ForwarderRequest) {
	var socket net.Conn
	if pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET, 0); err == nil {
		n.Streams.send(fmt.Appendf(nil, "accept %s %d", fromStack(request.ID().RemoteAddress), request.ID().LocalPort), pair[1])
		syscall.Close(pair[1])
		socket = adopt(pair[0])
	}
	if socket == nil {
		request.Complete(true)
		return
	}
	h := newHandle(socket)
	defer h.Close()
	local, isAttached := <-h.attached
	if !isAttached {
		request.Complete(true)
		return
	}
	setLinger(local, 0) // The handshake fails if a reset follows it at once.
	var queue waiter.Queue
	endpoint, failure := request.CreateEndpoint(&queue)
	if request.Complete(failure != nil); failure == nil {
		defer endpoint.Close()
		splice(h, local, &queue, endpoint)
	}
}
