package main

import (
	"bytes"
	"encoding/binary"
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

const (
	protocolICMP4, protocolTCP, protocolICMP6 = 1, 6, 58
	echoRequest4, echoRequest6, echoReply6    = 8, 128, 129
)

// packet has the protocol 0 if it is too short, or an IPv4 fragment of anything but TCP.
type packet struct {
	data, payload       []byte
	source, destination netip.Addr
	protocol            byte
}

func parse(data []byte) packet {
	p := packet{data: data}
	if v4 := header.IPv4(data); v4.IsValid(len(data)) {
		p = packet{data, v4.Payload(), fromStack(v4.SourceAddress()), fromStack(v4.DestinationAddress()), v4.Protocol()}
		if p.protocol == protocolICMP6 || p.protocol != protocolTCP && (v4.More() || v4.FragmentOffset() != 0) {
			p.protocol = 0
		}
	} else if v6 := header.IPv6(data); v6.IsValid(len(data)) && v6.NextHeader() != protocolICMP4 {
		p = packet{data, v6.Payload(), fromStack(v6.SourceAddress()), fromStack(v6.DestinationAddress()), v6.NextHeader()}
	}
	if p.protocol != protocolTCP && len(p.payload) < 8 {
		p.protocol = 0
	}
	return p
}

func (p packet) is(protocol byte, types ...byte) bool {
	return p.protocol == protocol && bytes.IndexByte(types, p.payload[0]) >= 0
}

func (p packet) isEchoRequest() bool {
	return p.is(protocolICMP4, echoRequest4) || p.is(protocolICMP6, echoRequest6)
}

// isICMPResponse is true for an echo reply, "destination unreachable" and "packet too big".
func (p packet) isICMPResponse() bool {
	return p.is(protocolICMP4, 0, 3) || p.is(protocolICMP6, echoReply6, 1, 2)
}

func (p packet) hasEchoID(id uint16) bool {
	return p.is(protocolICMP6, echoRequest6, echoReply6) && binary.BigEndian.Uint16(p.payload[4:]) == id
}

func (p packet) hasEchoData(prefix string) bool {
	return p.is(protocolICMP6, echoRequest6, echoReply6) && bytes.HasPrefix(p.payload[8:], []byte(prefix))
}

// tooBig builds the ICMP error that makes TCP send smaller segments (RFC 1191 and 8201).
func tooBig(p packet, mtu int) []byte {
	from, to := inStack(p.destination), inStack(p.source)
	message := append(binary.BigEndian.AppendUint32(make([]byte, 4), uint32(mtu)), p.data[:128]...)
	size, sum := uint16(len(message)), uint16(0)
	var ip []byte
	if p.source.Is4() {
		v4 := make(header.IPv4, header.IPv4MinimumSize)
		v4.Encode(&header.IPv4Fields{TotalLength: 20 + size, TTL: 64, Protocol: protocolICMP4, SrcAddr: from, DstAddr: to})
		v4.SetChecksum(^v4.CalculateChecksum())
		ip, message[0], message[1] = v4, 3, 4
	} else {
		v6 := make(header.IPv6, header.IPv6MinimumSize)
		v6.Encode(&header.IPv6Fields{PayloadLength: size, HopLimit: 64, TransportProtocol: protocolICMP6, SrcAddr: from, DstAddr: to})
		ip, message[0], sum = v6, 2, header.PseudoHeaderChecksum(protocolICMP6, from, to, size)
	}
	binary.BigEndian.PutUint16(message[2:], ^checksum.Checksum(message, sum))
	return append(ip, message...)
}

func inStack(ip netip.Addr) tcpip.Address { return tcpip.AddrFromSlice(ip.AsSlice()) }

func fromStack(address tcpip.Address) netip.Addr {
	ip, _ := netip.AddrFromSlice(address.AsSlice())
	return ip
}

func family(ip netip.Addr) tcpip.NetworkProtocolNumber {
	if ip.Is4() {
		return header.IPv4ProtocolNumber
	}
	return header.IPv6ProtocolNumber
}
