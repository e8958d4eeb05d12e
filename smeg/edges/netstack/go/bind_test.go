package main

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"syscall"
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

// Two links join a server and a client. The server's default routes leave by the first, and the client asks by the
// second. Like a router, the client uses only its address on that link in ARP.
const (
	bothEnds = `
		echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter
		echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
		echo 2 >/proc/sys/net/ipv4/conf/all/arp_announce
		for link in lo first second; do ip link set $link up; done
		ip address add 192.0.2.$host/24 dev first
		ip address add 169.254.1.$host/16 dev first
		ip address add 2001:db8:1::$host/64 dev first nodad
		ip address add fe80::1:$host/64 dev first nodad
		ip address add 203.0.113.$host/24 dev second
		ip address add 169.254.2.$host/16 dev second
		ip address add 2001:db8:2::$host/64 dev second nodad
		ip address add fe80::2:$host/64 dev second nodad metric 2000
	`
	clientEnd = `
		ip link add first index 11 type veth peer name first index 21 netns $server
		ip link add second index 12 type veth peer name second index 22 netns $server
		host=1` + bothEnds + `
		ip address add 198.51.100.1/32 dev lo
		ip address add 2001:db8:3::1/128 dev lo nodad
		ip route add 169.254.2.2 dev second
	`
	serverEnd = `host=2` + bothEnds + `
		ip route add default via 192.0.2.1
		ip route add default via 2001:db8:1::1
	`
)

func TestAHostWithTwoInterfacesAnswersAtTheSecond(t *testing.T) {
	onServer, onClient := newNamespace(t), newNamespace(t)
	var server int
	onServer(func() error { server = syscall.Gettid(); return nil })
	onClient(func() error { return shell(fmt.Sprintf("server=%d%s", server, clientEnd)) })
	onServer(func() error { return shell(serverEnd) })

	bind := conn.NewStdNetBind()
	var receivers []conn.ReceiveFunc
	var port uint16
	onServer(func() (err error) { receivers, port, err = bind.Open(0); return })
	defer bind.Close()
	for _, receive := range receivers {
		go answerAll(bind, receive)
	}

	for _, each := range []struct{ from, to string }{
		{"198.51.100.1", "203.0.113.2"},
		{"2001:db8:3::1", "2001:db8:2::2"},
		{"169.254.2.1", "169.254.2.2"},
		{"169.254.2.1", "203.0.113.2"},
		{"fe80::2:1%12", "fe80::2:2%12"},
		{"fe80::2:1%12", "2001:db8:2::2"},
		{"2001:db8:2::1", "fe80::2:2%12"},
	} {
		from := net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(each.from), 0))
		to := net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(each.to), port))
		onClient(func() error {
			if err := ask(from, to); err != nil {
				t.Errorf("%s has no answer from %s: %v", each.from, each.to, err)
			}
			return nil
		})
	}
}

// newNamespace returns a function that runs its argument in a new network namespace, and ends the test if that fails.
func newNamespace(t *testing.T) func(func() error) {
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip(err)
	}
	jobs, results := make(chan func() error), make(chan error)
	t.Cleanup(func() { close(jobs) })
	go func() {
		runtime.LockOSThread() // The thread ends with this goroutine, and the namespace with the thread.
		results <- syscall.Unshare(syscall.CLONE_NEWNET)
		for job := range jobs {
			results <- job()
		}
	}()
	if err := <-results; err != nil {
		t.Skip("no network namespace: ", err)
	}
	return func(job func() error) {
		jobs <- job
		if err := <-results; err != nil {
			t.Fatal(err)
		}
	}
}

func shell(script string) error {
	if output, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return nil
}

func answerAll(bind conn.Bind, receive conn.ReceiveFunc) {
	packets, senders := make([][]byte, bind.BatchSize()), make([]conn.Endpoint, bind.BatchSize())
	for i := range packets {
		packets[i] = make([]byte, 1500)
	}
	for {
		count, err := receive(packets, make([]int, len(packets)), senders)
		if err != nil {
			return
		}
		for _, sender := range senders[:count] {
			bind.Send([][]byte{{2}}, sender)
		}
	}
}

// ask tries for ten seconds, because a new link drops packets at first. It accepts only an answer from `to`.
func ask(from, to *net.UDPAddr) error {
	client, err := net.DialUDP("udp", from, to)
	if err != nil {
		return err
	}
	defer client.Close()
	for range 100 {
		client.Write([]byte{1})
		client.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		if _, err = client.Read(make([]byte, 1)); err == nil {
			break
		}
	}
	return err
}
