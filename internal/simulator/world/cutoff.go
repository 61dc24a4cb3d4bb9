package world

import "net"

// CutOff ends the connections of real sockets to the simulated addresses that match, and refuses new ones, until it is
// called with nil. This cuts off other processes, such as the manager, while the world itself goes on.
func (n *Network) CutOff(matches func(addr string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isCutOff = matches
	for c, addr := range n.sockets {
		if matches != nil && matches(addr) {
			c.Close() //nolint:errcheck // its server may have closed it
		}
	}
}

// addSocket reports whether a real connection to addr may be served.
func (n *Network) addSocket(c *net.TCPConn, addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isCutOff != nil && n.isCutOff(addr) {
		return false
	}
	n.sockets[c] = addr
	return true
}

func (n *Network) removeSocket(c *net.TCPConn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.sockets, c)
}
