package realkube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
)

// run runs a server in the control plane's directory until ctx ends. It returns an error if the server exits earlier.
func (c *ControlPlane) run(ctx context.Context, program string, args ...string) error {
	log, err := os.Create(c.path(program + ".log"))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(c.options.Programs, program), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = c.dir, log, log, dieWithParent()

	runtime.LockOSThread() // for Linux, the parent is the thread
	exit := cmd.Run()
	runtime.UnlockOSThread()

	if err := log.Close(); err != nil || ctx.Err() != nil {
		return err
	}
	text, err := os.ReadFile(log.Name())
	return errors.Join(fmt.Errorf("%s ended: %v\n%s", program, exit, text[max(0, len(text)-2000):]), err)
}

// reservePort returns a UDP socket as the lock for the TCP port of the same number. The kernel may give an ephemeral
// port to any connection before a server listens, so the range lies below those, and above that of package freeport.
func reservePort() (lock net.PacketConn, err error) {
	for port := 30000; port < 32768; port++ {
		address := fmt.Sprint("127.0.0.1:", port)
		if lock, err = net.ListenPacket("udp", address); err != nil {
			continue
		}
		var l net.Listener
		if l, err = net.Listen("tcp", address); err == nil {
			return lock, l.Close()
		}
		err = errors.Join(err, lock.Close())
	}
	return nil, fmt.Errorf("find a free port: %w", err)
}
