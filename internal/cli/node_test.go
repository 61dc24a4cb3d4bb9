package cli

import (
	"archive/zip"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// secretValuePattern matches values in a secrets bundle that are long enough to be secrets.
var secretValuePattern = regexp.MustCompile(`: ([A-Za-z0-9+/=.]{16,})`)

// cmdUnzip implements "unzip FILE SECRETS". It extracts FILE into "unzipped" and fails if it contains one of the secrets.
func cmdUnzip(ts *testscript.TestScript, _ bool, args []string) {
	archive, err := zip.OpenReader(ts.MkAbs(args[0]))
	ts.Check(err)
	defer archive.Close()
	secrets := secretValuePattern.FindAllStringSubmatch(ts.ReadFile(args[1]), -1)
	if len(secrets) < 8 {
		ts.Fatalf("%s has %d secrets only", args[1], len(secrets))
	}
	for _, f := range archive.File {
		r, err := f.Open()
		ts.Check(err)
		text, err := io.ReadAll(r)
		ts.Check(err)
		for _, s := range secrets {
			if strings.Contains(string(text), s[1]) && !strings.HasPrefix(s[1], "LS0tLS1CRUdJTiBDRVJU") { // certificates are not secret
				ts.Fatalf("%s has a secret of the cluster: %.8s…", f.Name, s[1])
			}
		}
		to := filepath.Join(ts.MkAbs("unzipped"), f.Name)
		ts.Check(os.MkdirAll(filepath.Dir(to), 0o700))
		ts.Check(os.WriteFile(to, text, 0o600))
	}
}
