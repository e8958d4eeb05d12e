package main

// gVisor's cost is per packet. So it handles TCP in segments of up to 64 KiB, which this file splits and joins, as a
// network card does (TSO and GRO). It drops nothing: gVisor still judges each header and checksum.

import (
	"bytes"
	"math"
	"math/bits"

	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/link/channel"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

const (
	maxJoined  = math.MaxUint16 // Bytes with headers: what IPv4's length field holds.
	maxUnsplit = 58000          // Its encrypted parts fit into one UDP batch of 64 KiB, even at an MTU of 1280.
)

// offloadingLink makes the stack leave segmentation and TCP's outgoing checksums to the link.
type offloadingLink struct{ *channel.Endpoint }

func (offloadingLink) SupportedGSO() stack.SupportedGSO { return stack.HostGSOSupported }
func (offloadingLink) GSOMaxSize() uint32               { return maxUnsplit }

// segment is a TCP packet in its three parts.
type segment struct {
	packet
	ip      []byte
	tcp     header.TCP
	content []byte
}

// asSegment fails for other protocols, fragments and damaged headers.
func (p packet) asSegment() (segment, bool) {
	if p.protocol != protocolTCP || len(p.payload) < header.TCPMinimumSize {
		return segment{}, false
	}
	ipSize := header.IPv6MinimumSize
	if v4 := header.IPv4(p.data); p.source.Is4() {
		if v4.More() || v4.FragmentOffset() != 0 || !v4.IsChecksumValid() {
			return segment{}, false
		}
		ipSize = int(v4.HeaderLength())
	}
	tcpSize := int(header.TCP(p.payload).DataOffset())
	if tcpSize < header.TCPMinimumSize || tcpSize > len(p.payload) {
		return segment{}, false
	}
	return segment{p, p.data[:ipSize], p.payload[:tcpSize], p.payload[tcpSize:]}, true
}

func (s segment) headerSize() int { return len(s.ip) + len(s.tcp) }

// headerSum is the part of TCP's checksum that does not cover the content (RFC 9293, section 3.1).
func (s segment) headerSum() uint16 {
	var addresses []byte // Converting them for header.PseudoHeaderChecksum would cost more than the sum.
	if s.source.Is4() {
		addresses = s.ip[12:header.IPv4MinimumSize]
	} else {
		addresses = s.ip[8:header.IPv6MinimumSize]
	}
	pseudoHeader := checksum.Checksum(addresses, checksum.Combine(protocolTCP, uint16(len(s.payload))))
	return checksum.Checksum(s.tcp, pseudoHeader)
}

// copyHeaders starts a segment with the headers of s that fills all of `data`. Its content and checksum are still missing.
func (s segment) copyHeaders(data []byte) segment {
	copy(data, s.data[:s.headerSize()])
	if v4 := header.IPv4(data); s.source.Is4() {
		v4.SetTotalLength(uint16(len(data)))
		v4.SetChecksum(0)
		v4.SetChecksum(^v4.CalculateChecksum())
	} else {
		header.IPv6(data).SetPayloadLength(uint16(len(data) - len(s.ip)))
	}
	s.data, s.payload = data, data[len(s.ip):]
	return segment{s.packet, data[:len(s.ip)], s.payload[:len(s.tcp)], s.payload[len(s.tcp):]}
}

func (s segment) setChecksum(contentSum uint16) {
	s.tcp.SetChecksum(0)
	s.tcp.SetChecksum(^checksum.Combine(s.headerSum(), contentSum))
}

// splitter cuts an outgoing segment into parts with at most `mss` bytes of content.
type splitter struct {
	whole   segment
	mss     int
	done    int // Bytes of content that have left.
	hasMore bool
}

// split takes an `mss` of 0 for no limit, as the stack does before a connection is established.
func split(whole segment, mss int) splitter {
	if mss == 0 || mss > len(whole.content) {
		mss = len(whole.content)
	}
	return splitter{whole: whole, mss: mss, hasMore: true}
}

func (s *splitter) largestPart() int { return s.whole.headerSize() + s.mss }

// next writes the next part, and returns its size.
func (s *splitter) next(to []byte) int {
	rest := s.whole.content[s.done:]
	part := s.whole.copyHeaders(to[:s.whole.headerSize()+min(s.mss, len(rest))])
	part.tcp.SetSequenceNumber(part.tcp.SequenceNumber() + uint32(s.done))
	s.done += copy(part.content, rest)
	s.hasMore = s.done < len(s.whole.content)
	if s.hasMore {
		part.tcp.SetFlags(uint8(part.tcp.Flags() &^ (header.TCPFlagFin | header.TCPFlagPsh)))
	}
	part.setChecksum(checksum.Checksum(part.content, 0))
	return len(part.data)
}

// continues is true if the stack learns nothing from s but the content that follows that of `last`.
func (s segment) continues(last segment) bool {
	return s.source == last.source && s.destination == last.destination &&
		s.tcp.SourcePort() == last.tcp.SourcePort() && s.tcp.DestinationPort() == last.tcp.DestinationPort() &&
		len(s.content) > 0 && len(last.content) > 0 && // TCP counts duplicate ACKs.
		s.tcp.SequenceNumber() == last.tcp.SequenceNumber()+uint32(len(last.content)) &&
		last.tcp.Flags() == header.TCPFlagAck && s.tcp.Flags()&^header.TCPFlagPsh == header.TCPFlagAck &&
		s.tcp.AckNumber() == last.tcp.AckNumber() && s.tcp.WindowSize() == last.tcp.WindowSize() &&
		bytes.Equal(s.tcp.Options(), last.tcp.Options())
}

// join makes one packet of `first` and of the packets in `following` that continue it, and counts the latter.
func join(first segment, following []packet) (joined *buffer.View, count int) {
	parts := append(make([]segment, 0, 64), first)
	size := first.headerSize() + len(first.content)
	for _, each := range following {
		next, isSegment := each.asSegment()
		if !isSegment || !next.continues(parts[len(parts)-1]) || size+len(next.content) > maxJoined {
			break
		}
		parts = append(parts, next)
		size += len(next.content)
	}
	if len(parts) == 1 {
		return buffer.NewViewWithData(first.data), 0
	}

	joined = buffer.NewViewSize(size)
	whole := first.copyHeaders(joined.AsSlice())
	whole.tcp.SetFlags(uint8(parts[len(parts)-1].tcp.Flags()))
	done, contentSum := 0, uint16(0)
	for _, part := range parts {
		// The sum that the sender claims. One computed from the content would hide damage from the stack.
		claimed := ^part.headerSum()
		if done%2 == 1 {
			claimed = bits.ReverseBytes16(claimed) // RFC 1071, section 2 (B).
		}
		contentSum = checksum.Combine(contentSum, claimed)
		done += copy(whole.content[done:], part.content)
	}
	whole.setChecksum(contentSum)
	return joined, len(parts) - 1
}
