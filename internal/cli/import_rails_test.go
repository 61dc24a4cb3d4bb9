package cli

import (
	"database/sql"
	"os"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// cmdWriteRailsFile implements "railsdb FILE [SQL]". It writes the Rails application's database, with servers on loopback addresses.
func cmdWriteRailsFile(ts *testscript.TestScript, _ bool, args []string) {
	text, err := os.ReadFile("../operation/rails/testdata/production.sqlite3")
	ts.Check(err)
	path := ts.MkAbs(args[0])
	ts.Check(os.MkdirAll(filepath.Dir(path), 0o700))
	ts.Check(os.WriteFile(path, text, 0o600))

	db, err := sql.Open("sqlite", path)
	ts.Check(err)
	defer db.Close()
	_, err = db.Exec(`UPDATE servers SET ip = replace(replace(ip, '192.0.', '127.192.'), '198.51.', '127.198.');` + strings.Join(args[1:], ";"))
	ts.Check(err)
}
