package main

import (
	"bytes"
	"math"
	"math/rand"
	"net/netip"
	"slices"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

const firstNumber = math.MaxUint32 - 2000 // Sequence numbers wrap around in most tests.

// tcpPacket is built by gVisor's code alone. The content depends only on the sequence numbers.
func tcpPacket(from netip.Addr, start, size int, flags header.TCPFlags) []byte {
	source, destination := inStack(from), inStack(from.Next())
	tcp := make(header.TCP, header.TCPMinimumSize+12, 100+size)
	tcp.Encode(&header.TCPFields{
		SrcPort: 1, DstPort: 2, SeqNum: firstNumber + uint32(start), AckNum: 3, DataOffset: uint8(len(tcp)), Flags: flags, WindowSize: 4,
	})
	header.EncodeTSOption(5, 6, tcp[header.TCPMinimumSize:])
	for i := range size {
		tcp = append(tcp, byte((start+i)%251))
	}
	tcp.SetChecksum(^checksum.Checksum(tcp, header.PseudoHeaderChecksum(protocolTCP, source, destination, uint16(len(tcp)))))
	if from.Is4() {
		v4 := make(header.IPv4, header.IPv4MinimumSize)
		v4.Encode(&header.IPv4Fields{TotalLength: uint16(len(v4) + len(tcp)), TTL: 64, Protocol: protocolTCP, SrcAddr: source, DstAddr: destination})
		v4.SetChecksum(^v4.CalculateChecksum())
		return append(v4, tcp...)
	}
	v6 := make(header.IPv6, header.IPv6MinimumSize)
	v6.Encode(&header.IPv6Fields{PayloadLength: uint16(len(tcp)), HopLimit: 64, TransportProtocol: protocolTCP, SrcAddr: source, DstAddr: destination})
	return append(v6, tcp...)
}

func segmentOf(t *testing.T, data []byte) segment {
	t.Helper()
	s, isSegment := parse(data).asSegment()
	if !isSegment {
		t.Fatalf("no segment: %x", data)
	}
	return s
}

func hasValidChecksum(s segment) bool {
	return s.tcp.IsChecksumValid(inStack(s.source), inStack(s.destination), checksum.Checksum(s.content, 0), uint16(len(s.content)))
}

func partsOf(whole segment, mss int) (parts [][]byte) {
	for rest := split(whole, mss); rest.hasMore; {
		part := make([]byte, rest.largestPart())
		parts = append(parts, part[:rest.next(part)])
	}
	return parts
}

func joinAll(t *testing.T, parts ...[]byte) (segment, int) {
	var following []packet
	for _, each := range parts[1:] {
		following = append(following, parse(each))
	}
	joined, count := join(segmentOf(t, parts[0]), following)
	defer joined.Release()
	return segmentOf(t, joined.ToSlice()), count
}

func TestSplittingGivesWhatTheStackWouldSendAndJoiningUndoesIt(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	for _, from := range bothVersions {
		for range 200 {
			size, mss := 1+random.Intn(maxUnsplit), 100+random.Intn(9000)
			whole := tcpPacket(from, 0, size, header.TCPFlagAck|header.TCPFlagPsh)
			var wanted [][]byte
			start := 0
			for ; start+mss < size; start += mss {
				wanted = append(wanted, tcpPacket(from, start, mss, header.TCPFlagAck))
			}
			wanted = append(wanted, tcpPacket(from, start, size-start, header.TCPFlagAck|header.TCPFlagPsh))
			if !slices.EqualFunc(partsOf(segmentOf(t, whole), mss), wanted, bytes.Equal) {
				t.Fatalf("%s: %d bytes in parts of %d are split wrongly", from, size, mss)
			}
			if joined, _ := joinAll(t, wanted...); !bytes.Equal(joined.data, whole) {
				t.Fatalf("%s: %d bytes in parts of %d are joined wrongly", from, size, mss)
			}
		}
	}
}

func TestOnlyTheLastPartEndsTheStream(t *testing.T) {
	from, end := bothVersions[0], header.TCPFlagAck|header.TCPFlagFin
	wanted := [][]byte{tcpPacket(from, 0, 100, header.TCPFlagAck), tcpPacket(from, 100, 100, end)}
	if parts := partsOf(segmentOf(t, tcpPacket(from, 0, 200, end)), 100); !slices.EqualFunc(parts, wanted, bytes.Equal) {
		t.Errorf("got %x", parts)
	}
}

func TestSegmentsThatSayMoreThanTheirContentStayApart(t *testing.T) {
	for _, from := range bothVersions {
		first := tcpPacket(from, 0, 100, header.TCPFlagAck)
		changed := func(tcpByte int) []byte {
			next := tcpPacket(from, 100, 100, header.TCPFlagAck)
			segmentOf(t, next).tcp[tcpByte]++
			return next
		}
		for name, pair := range map[string][][]byte{
			"another sender":   {first, tcpPacket(from.Next(), 100, 100, header.TCPFlagAck)},
			"source port":      {first, changed(1)},
			"destination port": {first, changed(3)},
			"a gap":            {first, changed(7)},
			"acknowledgement":  {first, changed(11)},
			"window":           {first, changed(15)},
			"timestamp":        {first, changed(25)},
			"a duplicate":      {first, first},
			"only an ACK":      {first, tcpPacket(from, 100, 0, header.TCPFlagAck)},
			"after an ACK":     {tcpPacket(from, 0, 0, header.TCPFlagAck), first},
			"a reset":          {first, tcpPacket(from, 100, 100, header.TCPFlagAck|header.TCPFlagRst)},
			"after a FIN":      {tcpPacket(from, -100, 100, header.TCPFlagAck|header.TCPFlagFin), first},
			"too long":         {first, tcpPacket(from, 100, maxJoined-len(first)+1, header.TCPFlagAck)},
		} {
			if joined, count := joinAll(t, pair...); count > 0 || !bytes.Equal(joined.data, pair[0]) {
				t.Errorf("%s: %s was joined", from, name)
			}
		}
	}
}

func TestFragmentsAndDamagedIPv4HeadersAreLeftToTheStack(t *testing.T) {
	for name, change := range map[string]func(header.IPv4){
		"first fragment": func(v4 header.IPv4) { v4.SetFlagsFragmentOffset(header.IPv4FlagMoreFragments, 0) },
		"last fragment":  func(v4 header.IPv4) { v4.SetFlagsFragmentOffset(0, 8) },
		"damaged":        func(v4 header.IPv4) { v4.SetChecksum(1) },
	} {
		v4 := header.IPv4(tcpPacket(bothVersions[0], 0, 100, header.TCPFlagAck))
		v4.SetChecksum(0)
		change(v4)
		v4.SetChecksum(^v4.CalculateChecksum())
		if _, isSegment := parse(v4).asSegment(); isSegment {
			t.Errorf("%s is a segment", name)
		}
	}
}

// FuzzOffload checks that no packet crashes the link, and that joining and splitting change no content and hide no damage.
func FuzzOffload(f *testing.F) {
	for _, from := range bothVersions {
		for _, size := range []int{0, 7, 8} {
			first, next := tcpPacket(from, 0, size, header.TCPFlagAck), tcpPacket(from, size, 9, header.TCPFlagAck)
			f.Add(first, next, uint16(size/2))
			f.Add(first, append(slices.Clone(next[:len(next)-1]), 0xff), uint16(size))
		}
	}
	n := nodeAt(bothVersions[1].Next())
	f.Fuzz(func(t *testing.T, one, other []byte, mss uint16) {
		n.Write([][]byte{one, other}, 0)
		n.link.Drain()
		first, isSegment := parse(one).asSegment()
		if !isSegment {
			return
		}

		var content []byte
		for _, data := range partsOf(first, int(mss)) {
			part := segmentOf(t, data)
			if !hasValidChecksum(part) || part.tcp.SequenceNumber() != first.tcp.SequenceNumber()+uint32(len(content)) {
				t.Fatalf("a wrong part: %x", data)
			}
			content = append(content, part.content...)
		}
		if !bytes.Equal(content, first.content) {
			t.Fatalf("the parts hold %x", content)
		}

		joined, count := joinAll(t, one, other)
		if count == 0 {
			return
		}
		next := segmentOf(t, other)
		if !bytes.Equal(joined.content, slices.Concat(first.content, next.content)) {
			t.Fatalf("the joined segment holds %x", joined.content)
		}
		// Two errors can cancel each other, as they can within one segment.
		isFirstValid, isNextValid := hasValidChecksum(first), hasValidChecksum(next)
		if (isFirstValid || isNextValid) && hasValidChecksum(joined) != (isFirstValid && isNextValid) {
			t.Fatalf("the checksum of %x says something else than those of its parts", joined.data)
		}
	})
}
