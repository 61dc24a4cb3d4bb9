package cli

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) serverSSH() *cobra.Command {
	return &cobra.Command{
		Use: "ssh SERVER [-- COMMAND...]", Short: "Log in to a server's rescue system",
		Long: `Log in to a server's rescue system as root, with a new key that is valid until the next boot. The host key
is verified against the one recorded when the rescue system booted. Requires the OpenSSH client.`,
		Example: "  talos-manager server rescue db-1 --wait && talos-manager server ssh db-1\n  talos-manager server ssh db-1 -- lsblk", Args: cobra.MinimumNArgs(1),
		ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			program, err := exec.LookPath("ssh")
			if err != nil {
				return &term.UsageError{Text: "ssh is not installed on the local machine", Hint: "install the OpenSSH client"}
			}
			dir, err := os.MkdirTemp("", "talos-manager-ssh-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			options, err := authorizeSSHKey(ctx, c, dir, args[0])
			if err != nil {
				return err
			}
			cmd := exec.CommandContext(ctx, program, append(options, args[1:]...)...)
			cmd.Stdin, cmd.Stdout, cmd.Stderr = p.In, p.Out, p.Err
			err = cmd.Run()
			if e, ok := errors.AsType[*exec.ExitError](err); ok {
				return term.ExitStatus(e.ExitCode())
			}
			return err
		}),
	}
}

// authorizeSSHKey generates a key in dir, has the manager authorize it on the server, and returns the arguments for ssh.
func authorizeSSHKey(ctx context.Context, c *client.Client, dir, server string) ([]string, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		return nil, err
	}

	block, err := ssh.MarshalPrivateKey(private, "talos-manager")
	if err != nil {
		return nil, err
	}
	access, err := c.LetIn(ctx, server, string(ssh.MarshalAuthorizedKey(key)))
	if err != nil {
		return nil, err
	}

	name := access.Address
	if access.Port != 22 {
		name = fmt.Sprintf("[%s]:%d", access.Address, access.Port)
	}
	identity, known := filepath.Join(dir, "key"), filepath.Join(dir, "known_hosts")
	if err := errors.Join(os.WriteFile(identity, pem.EncodeToMemory(block), 0o600), os.WriteFile(known, []byte(name+" "+access.HostKey+"\n"), 0o600)); err != nil {
		return nil, err
	}
	return []string{
		"-F", "none", "-i", identity, "-o", "IdentitiesOnly=yes", "-o", "UserKnownHostsFile=" + known, "-o", "GlobalKnownHostsFile=/dev/null",
		"-o", "StrictHostKeyChecking=yes", "-p", strconv.Itoa(access.Port), access.User + "@" + access.Address,
	}, nil
}

func (p *program) serverBoot() *cobra.Command {
	var w waitFlags
	cmd := &cobra.Command{
		Use: "boot SERVER...", Short: "Leave the rescue system and boot from disk",
		Long:    "Leave the rescue system and boot from disk. Servers that are not in the rescue system are not restarted.",
		Example: "  talos-manager server boot db-1 --wait", Args: expectArgs("SERVER..."),
		ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, servers []string) error {
			if err := checkServersExist(ctx, c, servers); err != nil {
				return err
			}
			return p.startOperations(ctx, c, servers, w, c.BootServer)
		}),
	}
	w.addFlags(cmd)
	return cmd
}
