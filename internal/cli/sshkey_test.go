package cli

import (
	"crypto/ed25519"
	"encoding/pem"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"
)

// cmdFlatSSHKey implements "flatkey PRIVATE PUBLIC". It sets two variables to a new SSH key, with blanks in place of line ends.
func cmdFlatSSHKey(ts *testscript.TestScript, _ bool, args []string) {
	_, private, err := ed25519.GenerateKey(nil)
	ts.Check(err)
	block, err := ssh.MarshalPrivateKey(private, "")
	ts.Check(err)
	public, err := ssh.NewPublicKey(private.Public())
	ts.Check(err)
	ts.Setenv(args[0], strings.ReplaceAll(string(pem.EncodeToMemory(block)), "\n", " "))
	ts.Setenv(args[1], strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public))))
}
