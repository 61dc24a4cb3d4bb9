package rescue

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Options configures a Session.
type Options struct {
	Server  string // its name, for errors
	Address string
	Port    int // 0 is 22
	Key     ssh.Signer
	// HostKeyPins are the SHA-256 fingerprints ("SHA256:…") of the accepted host keys. If empty, any key is accepted, and the
	// caller should pin Session.HostKeyFingerprint for later sessions.
	HostKeyPins []string
	// Generic accepts any system that runs in memory, not just Hetzner's rescue system.
	Generic bool
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error) // nil: the system's network
	// Timeout limits the SSH handshake, and half of it the TCP connection; 0 means 10 s.
	Timeout time.Duration

	hostKeyAlgorithms []string // nil: any
}

// ErrHostKey means that another machine, or another boot of the same machine, has answered.
var ErrHostKey = errors.New("SSH host key mismatch")

// Session is an SSH connection to a rescue system. The caller must close it.
type Session struct {
	HostKeyFingerprint string // of the key that was presented
	hostKey            ssh.PublicKey
	server             string
	ssh                *ssh.Client
	generic            bool
}

// Open connects and logs in as root. The error is fleet.Unavailable while nothing answers, fleet.Refused (wrapping ErrHostKey)
// if the host key is not pinned, and fleet.Unauthorized if the machine does not accept our key.
func Open(ctx context.Context, o Options) (*Session, error) {
	if o.Generic {
		return openGeneric(ctx, o)
	}
	return openSession(ctx, o)
}

func openSession(ctx context.Context, o Options) (*Session, error) {
	s := &Session{server: o.Server, generic: o.Generic}
	var presented string
	config := &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(o.Key)}, HostKeyAlgorithms: o.hostKeyAlgorithms,
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			presented, s.hostKey = ssh.FingerprintSHA256(key), key
			if len(o.HostKeyPins) > 0 && !slices.Contains(o.HostKeyPins, presented) {
				return ErrHostKey
			}
			return nil
		},
	}
	conn, err := o.connect(ctx)
	if err != nil {
		return nil, o.wrapConnectError(err, "")
	}

	// The SSH handshake ignores ctx, so close the connection on a timeout: a peer may accept it and then stay silent.
	handshakeCtx, cancel := context.WithTimeout(ctx, o.timeout())
	defer cancel()
	stop := context.AfterFunc(handshakeCtx, func() { conn.Close() })
	defer stop()
	c, channels, requests, err := ssh.NewClientConn(conn, o.Address, config)
	if err != nil {
		conn.Close()
		return nil, o.wrapConnectError(err, presented)
	}
	s.HostKeyFingerprint, s.ssh = presented, ssh.NewClient(c, channels, requests)

	return s, nil
}

// IsListening reports whether the SSH port accepts connections. It skips the handshake, because sshd penalises clients whose
// handshakes fail. Asking the provider whether the boot is over would cost a call of its budget.
func IsListening(ctx context.Context, o Options) bool {
	conn, err := o.connect(ctx)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

func (o Options) timeout() time.Duration { return cmp.Or(o.Timeout, 10*time.Second) }

func (o Options) connect(ctx context.Context) (net.Conn, error) {
	dial, port := o.Dial, o.Port
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	if port == 0 {
		port = 22
	}
	ctx, cancel := context.WithTimeout(ctx, o.timeout()/2)
	defer cancel()
	return dial(ctx, "tcp", net.JoinHostPort(o.Address, strconv.Itoa(port)))
}

func (o Options) wrapConnectError(err error, presented string) error {
	switch {
	case errors.Is(err, ErrHostKey):
		return fleet.Errorf(fleet.Refused, "SSH to %s (%s): %w: it presented %s, expected one of %s", o.Server, o.Address, err, presented, strings.Join(o.HostKeyPins, ", ")).
			WithCause(fleet.Cause{Code: fleet.CodeHostKey, Address: o.Address}).
			WithHint("another machine has this address, or the server rebooted: start the operation again to boot the rescue system")
	case strings.Contains(err.Error(), "unable to authenticate"):
		return fleet.Errorf(fleet.Unauthorized, "SSH to %s (%s): the manager's key was rejected: the server runs its installed system, or a rescue system that someone else activated", o.Server, o.Address).
			WithCause(fleet.Cause{Code: fleet.CodeNoRescue, Address: o.Address}).
			WithHint("start the operation again to boot the rescue system with the manager's key")
	}
	return fleet.Errorf(fleet.Unavailable, "SSH to %s (%s): %w", o.Server, o.Address, err).WithCause(fleet.Cause{Code: fleet.CodeRescueUnreachable, Address: o.Address})
}

func (s *Session) Close() error { return s.ssh.Close() }

// run executes a shell command and returns its output. A failing command yields an *ExitError.
func (s *Session) run(ctx context.Context, command string, stdin io.Reader) (string, error) {
	session, err := s.ssh.NewSession()
	if err != nil {
		return "", fleet.Errorf(fleet.Unavailable, "SSH to %s: %w: %w", s.server, errNotRun, err)
	}
	defer session.Close()

	stop := context.AfterFunc(ctx, func() { session.Close() })
	defer stop()
	// A broken machine may send endless output, so end the session at the limit.
	out, stderr := &limitedBuffer{limit: maxStdoutBytes, onOverflow: func() { session.Close() }}, &limitedBuffer{limit: maxStderrBytes}
	session.Stdin, session.Stdout, session.Stderr = stdin, out, stderr
	err = session.Run(command)
	exit := &ssh.ExitError{}
	switch {
	case out.overflowed:
		return "", fleet.Errorf(fleet.Unavailable, "SSH to %s: it sent more than %d MB where a few lines were expected", s.server, maxStdoutBytes>>20).
			WithHint("check dmesg in the rescue system for disk or memory errors")
	case ctx.Err() != nil:
		return "", fleet.Errorf(fleet.Unavailable, "SSH to %s: %w", s.server, context.Cause(ctx))
	case errors.As(err, &exit):
		return out.String(), &ExitError{s.server, exit.ExitStatus(), strings.TrimSpace(stderr.String())}
	case err != nil:
		return "", fleet.Errorf(fleet.Unavailable, "SSH to %s: %w", s.server, err)
	}

	return out.String(), nil
}

// Limits on a script's output. They are generous: META in base64 is the longest, and the facts of a storage server are about 200
// KB. Only the beginning of stderr is kept.
const (
	maxStdoutBytes = 4 << 20
	maxStderrBytes = 64 << 10
)

// limitedBuffer is a buffer that drops everything beyond a limit.
type limitedBuffer struct {
	buf        bytes.Buffer // not embedded: io.Copy would use its ReadFrom and bypass the limit
	limit      int
	overflowed bool
	onOverflow func() // called once when the limit is exceeded; may be nil
}

// Write never fails. It drops the data beyond the limit.
func (b *limitedBuffer) Write(p []byte) (int, error) {
	free := b.limit - b.buf.Len()
	b.buf.Write(p[:min(len(p), free)])
	if len(p) > free && !b.overflowed && b.onOverflow != nil {
		b.overflowed = true
		b.onOverflow()
	}
	return len(p), nil
}

func (b *limitedBuffer) String() string { return b.buf.String() }

// errNotRun means that the connection broke before the command started.
var errNotRun = errors.New("the connection is broken")

// ExitError reports that a script exited with a non-zero status.
type ExitError struct {
	Server string
	Code   int
	Stderr string
}

func (e *ExitError) Error() string {
	if e.Stderr == "" {
		return fmt.Sprintf("server %s: exit status %d", e.Server, e.Code)
	}
	return fmt.Sprintf("server %s: %s (exit status %d)", e.Server, e.Stderr, e.Code)
}

// runScript runs an embedded script and returns its output.
func (s *Session) runScript(ctx context.Context, name string, args ...string) (string, error) {
	text, err := Scripts.ReadFile("scripts/" + name)
	if err != nil {
		return "", err
	}
	command := "bash -s --"
	for _, a := range args {
		command += " " + fleet.ShellQuote(a)
	}
	return s.run(ctx, command, bytes.NewReader(text))
}

// writeFile writes a file in workDir that only root can read.
func (s *Session) writeFile(ctx context.Context, name string, data []byte) error {
	_, err := s.run(ctx, "umask 077; mkdir -p "+workDir+" && cat > "+fleet.ShellQuote(workDir+"/"+name), bytes.NewReader(data))
	return err
}

// Reboot restarts the machine through its firmware, even if a kexec kernel is loaded, which systemd would otherwise prefer. The
// resulting disconnect is not an error, but an already broken connection is.
func (s *Session) Reboot(ctx context.Context) error {
	_, err := s.run(ctx, "sync; SYSTEMCTL_SKIP_AUTO_KEXEC=1 reboot", nil)
	exit := &ExitError{}
	if errors.As(err, &exit) || errors.Is(err, errNotRun) {
		return fleet.Errorf(fleet.Unavailable, "reboot: %w", err)
	}
	return nil
}
