package main

import (
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

const (
	drainTimeout = 5 * time.Second // For forwarding the data that a side had sent before it refused more.
	pollInterval = time.Second     // For noticing that a half-closed side has gone.
)

// copySize leaves room for headers, so that the stack sends what was read as one segment.
const copySize = maxUnsplit - 1000

// side is one of the two connections of a splice.
type side struct {
	net.Conn
	isDisconnected func() bool
	sentFIN        atomic.Bool
	drained        chan struct{} // Closed when nothing more is read from this side.
}

func newSide(connection net.Conn, isDisconnected func() bool) *side {
	return &side{Conn: connection, isDisconnected: isDisconnected, drained: make(chan struct{})}
}

// wasReset is needed because a stack reports a reset only once. If a write got it, a read sees an ordinary end.
func (s *side) wasReset() bool { return s.isDisconnected() && !s.sentFIN.Load() }

// Write delays an error until the side's own data has been forwarded, such as an early answer to an upload.
func (s *side) Write(data []byte) (int, error) {
	count, err := s.Conn.Write(data)
	if err != nil {
		select {
		case <-s.drained:
		case <-time.After(drainTimeout):
		}
	}
	return count, err
}

// pump copies one direction. It returns whether the connection has ended without an error.
func pump(to, from *side) bool {
	_, err := io.CopyBuffer(to, from, make([]byte, copySize))
	if err != nil || from.wasReset() {
		return false
	}
	to.sentFIN.Store(true)
	to.Conn.(interface{ CloseWrite() error }).CloseWrite()
	close(from.drained)
	for !from.wasReset() {
		select {
		case <-to.drained:
			return true
		case <-time.After(pollInterval):
		}
	}
	return true
}

// splice copies both ways. After an error it resets both sides, so that neither takes a part for the whole.
func splice(h handle, attached net.Conn, queue *waiter.Queue, endpoint tcpip.Endpoint) {
	idle := tcpip.KeepaliveIdleOption(2 * time.Minute)
	endpoint.SetSockOpt(&idle)
	endpoint.SocketOptions().SetKeepAlive(true)
	local := newSide(attached, func() bool { return refusesData(attached) })
	remote := newSide(gonet.NewTCPConn(queue, endpoint), func() bool {
		state := tcp.EndpointState(endpoint.State())
		return state == tcp.StateError || state == tcp.StateClose
	})
	setLinger(attached, 0)
	results := make(chan bool, 2)
	go func() { results <- pump(remote, local) }()
	go func() { results <- pump(local, remote) }()
	select {
	case isClean := <-results:
		if isClean {
			setLinger(attached, -1)
			return
		}
	case <-h.Done():
	}
	endpoint.Abort()
}

// setLinger with 0 makes closing send a reset, and with -1 an ordinary FIN.
func setLinger(connection net.Conn, seconds int) {
	if socket, isTCP := connection.(*net.TCPConn); isTCP {
		socket.SetLinger(seconds)
	}
}

func refusesData(socket net.Conn) bool {
	refuses := true
	if raw, err := socket.(syscall.Conn).SyscallConn(); err == nil {
		raw.Control(func(descriptor uintptr) {
			_, err := syscall.Write(int(descriptor), nil)
			refuses = err != nil && err != syscall.EAGAIN
		})
	}
	return refuses
}
