// Command smeg-netstack runs one WireGuard interface on gVisor's TCP/IP stack, without privileges or a TUN device.
//
// It only moves packets. smeg-node starts it, makes all decisions, and talks to it over socket pairs, which
// smeg/edges/netstack/helper.py describes. It exits when its standard input ends.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"syscall"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
)

type options struct {
	Streams, Port, Relay, Echo, Sample channelFD
	MTU                                uint32
	EchoID                             uint16
	SelfTest, RoutineTest              string
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == "--source-hash" {
		fmt.Println(sourceHash())
		return
	}
	var given options
	if len(os.Args) != 2 || json.Unmarshal([]byte(os.Args[1]), &given) != nil {
		log.Fatal("only smeg-node starts this program; see `smeg-cli manual userspace`")
	}
	n := newNode(given)
	port := &sharedPort{Bind: conn.NewStdNetBind(), probes: given.Port, relay: given.Relay}
	port.sessions.Store(&map[uint32]bool{})
	wg := device.NewDevice(n, port, device.NewLogger(device.LogLevelSilent, ""))
	if err := wg.Up(); err != nil {
		log.Fatal(err)
	}
	go given.Port.each(port.sendForDaemon)
	go given.Relay.each(port.sendForDaemon)
	go given.Echo.each(n.sendPacket)
	go given.Streams.each(n.serveDaemon)

	for in := bufio.NewReader(os.Stdin); ; {
		command, body, err := readRequest(in)
		if err != nil {
			return
		}
		switch command {
		case "get=1":
			err = wg.IpcGetOperation(os.Stdout)
		case "set=1":
			err = wg.IpcSet(body)
		case "link":
			err = withJSON(body, n.configure)
		case "sessions":
			err = withJSON(body, func(sessions *map[uint32]bool) error { port.sessions.Store(sessions); return nil })
		default:
			err = syscall.EINVAL
		}
		fmt.Printf("errno=%d\n\n", errorNumber(err))
	}
}

// readRequest reads lines up to an empty one, as in WireGuard's UAPI.
func readRequest(in *bufio.Reader) (command, body string, err error) {
	var request strings.Builder
	for line := ""; line != "\n"; request.WriteString(line) {
		if line, err = in.ReadString('\n'); err != nil {
			return "", "", io.EOF
		}
	}
	command, body, _ = strings.Cut(request.String(), "\n")
	return command, body, nil
}

func withJSON[T any](text string, use func(*T) error) error {
	value := new(T)
	if err := json.Unmarshal([]byte(text), value); err != nil {
		return err
	}
	return use(value)
}

func errorNumber(err error) int64 {
	if failure, ok := errors.AsType[*device.IPCError](err); ok {
		return failure.ErrorCode()
	} else if err != nil {
		log.Print(err)
		return int64(syscall.EINVAL)
	}
	return 0
}
