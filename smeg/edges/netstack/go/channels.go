package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
)

const maxMessage = 1 << 16

// channelFD is one end of a socket pair that keeps message boundaries.
type channelFD int

// send drops the message if the daemon is not reading, so that the tunnels never wait for it.
func (c channelFD) send(data []byte, descriptors ...int) {
	var rights []byte
	if len(descriptors) > 0 {
		rights = syscall.UnixRights(descriptors...)
	}
	syscall.Sendmsg(int(c), data, rights, nil, syscall.MSG_DONTWAIT|syscall.MSG_NOSIGNAL)
}

// each passes on every message, with its socket or nil. The data is valid only during the call.
func (c channelFD) each(handle func([]byte, net.Conn)) {
	for data, rights := make([]byte, maxMessage), make([]byte, syscall.CmsgSpace(4)); ; {
		size, rightsSize, _, _, err := syscall.Recvmsg(int(c), data, rights, 0)
		if err == nil && size > 0 {
			handle(data[:size], attachedSocket(rights[:rightsSize]))
		} else if err != syscall.EINTR {
			os.Exit(1) // The daemon has exited.
		}
	}
}

func attachedSocket(rights []byte) net.Conn {
	if messages, _ := syscall.ParseSocketControlMessage(rights); len(messages) == 1 {
		if descriptors, _ := syscall.ParseUnixRights(&messages[0]); len(descriptors) == 1 {
			return adopt(descriptors[0])
		}
	}
	return nil
}

// adopt returns nil if the process has run out of descriptors.
func adopt(descriptor int) net.Conn {
	file := os.NewFile(uintptr(descriptor), "")
	defer file.Close()
	socket, _ := net.FileConn(file)
	return socket
}

// sharedPort gives the daemon what a raw socket would: copies of handshakes, probes and relayed packets.
type sharedPort struct {
	conn.Bind
	probes, relay channelFD
	sessions      atomic.Pointer[map[uint32]bool]
}

func (p *sharedPort) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	receivers, port, err := p.Bind.Open(port)
	for i, receive := range receivers {
		receivers[i] = func(packets [][]byte, sizes []int, from []conn.Endpoint) (int, error) {
			count, err := receive(packets, sizes, from)
			for j := range count {
				p.copyToDaemon(packets[j][:sizes[j]], from[j])
			}
			return count, err
		}
	}
	return receivers, port, err
}

// Send repeats a refused batch packet by packet, because the kernel fragments only single packets. The receiver
// drops those that it gets twice.
func (p *sharedPort) Send(packets [][]byte, to conn.Endpoint) error {
	err := p.Bind.Send(packets, to)
	mayNeedFragments := errors.Is(err, syscall.EMSGSIZE) || errors.Is(err, syscall.EINVAL) // Older kernels say EINVAL.
	if !mayNeedFragments {
		return err
	}
	for i := range packets {
		if err := p.Bind.Send(packets[i:i+1], to); err != nil {
			return err
		}
	}
	return nil
}

func (p *sharedPort) copyToDaemon(packet []byte, from conn.Endpoint) {
	if len(packet) < 8 {
		return
	}
	kind := binary.LittleEndian.Uint32(packet)
	if kind == device.MessageTransportType && !(*p.sessions.Load())[binary.LittleEndian.Uint32(packet[4:])] {
		return
	}
	message := append([]byte(from.DstToString()+" "), packet...)
	if kind != device.MessageTransportType {
		p.probes.send(message)
	}
	if kind <= device.MessageTransportType {
		p.relay.send(message)
	}
}

// sendForDaemon treats errors as packet loss.
func (p *sharedPort) sendForDaemon(message []byte, _ net.Conn) {
	to, payload, _ := bytes.Cut(message, []byte(" "))
	if endpoint, err := p.ParseEndpoint(string(to)); err == nil {
		p.Send([][]byte{payload}, endpoint)
	}
}
