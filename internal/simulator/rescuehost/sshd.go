package rescuehost

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
)

const authorizedKeysFile = "/root/.ssh/authorized_keys"

// Defaults of OpenSSH.
const (
	maxSessions    = 10 // on one connection
	loginGraceTime = 2 * time.Minute
)

var errLoginDenied = errors.New("permission denied")

// startSSHD listens on the machine's addresses, and returns a function that closes the listeners.
func (h *Host) startSSHD() (stop func()) {
	config := h.sshConfig()
	var listeners []net.Listener
	for _, address := range h.sshAddresses() {
		l, err := h.world.Net.Listen(address.String())
		if err != nil {
			h.world.Log.Error("rescue sshd", "server", h.machine.Name, "address", address, "error", err)
			continue
		}
		listeners = append(listeners, l)
		h.workers.Go(func() { h.accept(l, config) })
	}

	return func() {
		for _, l := range listeners {
			_ = l.Close()
		}
	}
}

func (h *Host) sshAddresses() []netip.AddrPort {
	port := uint16(22)
	if h.foreign != nil && h.foreign.Port != 0 {
		port = h.foreign.Port
	}

	var all []netip.AddrPort
	network := h.machine.IPv6Net
	for _, a := range h.machine.Addresses() {
		// Hetzner's rescue system has ::2 of its network, and an installed system has ::1.
		isFirst := a == network.Addr().Next()
		if h.foreign == nil && network.IsValid() && a.Is6() && isFirst != h.installed {
			continue
		}
		all = append(all, netip.AddrPortFrom(a, port))
	}
	return all
}

// sshConfig lets root log in by key or password, and identifies itself as OpenSSH of Debian 12.
func (h *Host) sshConfig() *ssh.ServerConfig {
	config := &ssh.ServerConfig{ServerVersion: "SSH-2.0-OpenSSH_9.2p1 Debian-2+deb12u7", MaxAuthTries: 6}
	config.PublicKeyCallback = func(m ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
		if m.User() != "root" || !h.isAuthorized(key) {
			return nil, errLoginDenied
		}
		return nil, nil
	}
	if h.rescue.Password != "" {
		config.PasswordCallback = func(m ssh.ConnMetadata, password []byte) (*ssh.Permissions, error) {
			if m.User() != "root" || string(password) != h.rescue.Password {
				return nil, errLoginDenied
			}
			return nil, nil
		}
	}

	for _, key := range h.hostKeys() {
		config.AddHostKey(key)
	}
	return config
}

// hostKeys returns the keys that were published for this boot, or a new key if there are none or a fault requires it.
func (h *Host) hostKeys() []ssh.Signer {
	if len(h.rescue.HostKeys) > 0 && !h.machine.CurrentFaults().WrongHostKey {
		return h.rescue.HostKeys
	}
	_, key, _ := ed25519.GenerateKey(nil)  // crypto/rand does not fail
	signer, _ := ssh.NewSignerFromKey(key) // ed25519 is a supported type
	return []ssh.Signer{signer}
}

func (h *Host) isAuthorized(key ssh.PublicKey) bool {
	rest, err := h.fs.readFile(authorizedKeysFile)
	for err == nil && len(rest) > 0 {
		var k ssh.PublicKey
		if k, _, _, rest, err = ssh.ParseAuthorizedKey(rest); err == nil && bytes.Equal(k.Marshal(), key.Marshal()) {
			return true
		}
	}
	return false
}

func (h *Host) accept(l net.Listener, config *ssh.ServerConfig) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		h.workers.Go(func() { h.serve(c, config) })
	}
}

// serve speaks SSH on a connection until the client or the system ends it.
func (h *Host) serve(c net.Conn, config *ssh.ServerConfig) {
	defer c.Close()
	defer context.AfterFunc(h.ctx, func() { _ = c.Close() })()

	_ = c.SetDeadline(time.Now().Add(loginGraceTime))
	conn, channels, requests, err := ssh.NewServerConn(c, config)
	if err != nil {
		return
	}
	_ = c.SetDeadline(time.Time{})
	go ssh.DiscardRequests(requests)

	var sessions sync.WaitGroup
	defer sessions.Wait()
	var open atomic.Int32
	for next := range channels {
		if next.ChannelType() != "session" || open.Load() >= maxSessions {
			_ = next.Reject(ssh.ConnectionFailed, "open failed")
			continue
		}
		channel, requests, err := next.Accept()
		if err != nil {
			continue
		}
		open.Add(1)
		sessions.Go(func() {
			defer open.Add(-1)
			(&session{host: h, conn: conn, channel: channel}).serve(requests)
		})
	}
}
