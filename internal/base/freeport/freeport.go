// Package freeport reserves loopback ports for tests that tell another program where to listen.
//
// A port from listening on ":0" does not do: once it is closed, the kernel may give it to any connection.
package freeport

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// The range lies below the ephemeral ports of Linux and macOS.
const first, count = 20000, 10000

// Reserve returns a free address on 127.0.0.1. No other test gets it until release is called.
func Reserve() (address string, release func(), err error) {
	for range 100 {
		port := first + rand.N(count)
		address = loopback(port)

		// A UDP port below the range is a lock that holds across processes.
		var lock net.PacketConn
		if lock, err = net.ListenPacket("udp", loopback(port-count)); err != nil {
			continue
		}
		var l net.Listener
		if l, err = net.Listen("tcp", address); err == nil {
			return address, func() { lock.Close() }, l.Close()
		}
		lock.Close()
	}
	return "", nil, err
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// Address reserves an address until the test ends.
func Address(t testing.TB) string {
	t.Helper()
	address, release, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return address
}
