package operationtest

import (
	"bytes"
	"net"
	"time"
)

// LongLatency is about the round trip between Australia and Germany.
const LongLatency = 300 * time.Millisecond

// distantConn delivers what is written after a delay, without limiting throughput. Writes must not be concurrent.
type distantConn struct {
	net.Conn
	delay     time.Duration
	delivered chan struct{} // closed once the last write has arrived
}

func (c *distantConn) Write(p []byte) (int, error) {
	data, previous, delivered := bytes.Clone(p), c.delivered, make(chan struct{})
	c.delivered = delivered
	time.AfterFunc(c.delay, func() {
		defer close(delivered)
		if previous != nil {
			<-previous
		}
		_, _ = c.Conn.Write(data) // reads report a broken connection
	})
	return len(p), nil
}
