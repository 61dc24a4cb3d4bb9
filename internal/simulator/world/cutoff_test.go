package world

import (
	"io"
	"net"
	"testing"
)

func TestCutOffAffectsOnlyRealSocketsToMatchingAddresses(t *testing.T) {
	w := New(Options{Expose: true})
	defer w.Close()
	for _, addr := range []string{"cut.sim:80", "other.sim:80"} {
		l, err := w.Net.Listen(addr)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				go io.Copy(c, c) //nolint:errcheck // the client sees a failure
			}
		}()
	}
	opened := func(c net.Conn, err error) net.Conn {
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() }) //nolint:errcheck // the test is over
		return c
	}
	socket := func(addr string) net.Conn { return opened(net.Dial("tcp", w.Net.RealAddr(addr))) }
	check := func(reason string, c net.Conn, want bool) {
		_, err := c.Write([]byte{1})
		if err == nil {
			_, err = c.Read([]byte{0})
		}
		if (err == nil) != want {
			t.Errorf("%s: got the error %v, want an echo: %t", reason, err, want)
		}
	}

	established := socket("cut.sim:80")
	check("before", established, true)
	w.Net.CutOff(func(addr string) bool { return addr == "cut.sim:80" })
	check("an established socket", established, false)
	check("a new socket", socket("cut.sim:80"), false)
	check("another address", socket("other.sim:80"), true)
	check("inside the world", opened(w.Net.DialContext(t.Context(), "tcp", "cut.sim:80")), true)
	w.Net.CutOff(nil)
	check("afterwards", socket("cut.sim:80"), true)
}
