package storetest

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// StartPooler starts PgBouncer in transaction mode in front of a server, as hosted databases do, with a pool of the given size.
// It returns the URL of a new database.
func StartPooler(t testing.TB, server *Server, poolSize int) string {
	t.Helper()
	tier.Integration(t, tier.Postgres)
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program = "/usr/sbin/pgbouncer"
	}
	if _, err := os.Stat(program); err != nil {
		tier.Missing(t, "no PgBouncer: install it (apt-get install pgbouncer)")
	}
	port := netip.MustParseAddrPort(freeport.Address(t)).Port()

	name := newDatabaseName()
	execSQL(t, server.Address("postgres"), "CREATE DATABASE "+name)
	dir := filepath.Join(server.dir, name) // readable by the server's user
	settings := fmt.Sprintf("[databases]\n* = host=%s user=postgres\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %d\nunix_socket_dir =\nauth_type = any\n"+
		"pool_mode = transaction\ndefault_pool_size = %d\nmax_client_conn = 500\nignore_startup_parameters = extra_float_digits\n", server.dir, port, poolSize)
	if err := os.WriteFile(dir+".ini", []byte(settings), 0o644); err != nil {
		t.Fatal(err)
	}
	c := exec.Command(program, dir+".ini")
	detach(c)
	dropRoot(c)
	var stderr strings.Builder
	c.Stderr = &stderr
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Process.Kill()
		c.Wait()
	})
	address := fmt.Sprintf("postgres://postgres@127.0.0.1:%d/%s?sslmode=disable", port, name)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := wait.Until(ctx, "PgBouncer to answer", 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		conn, err := pgx.Connect(ctx, address+"&default_query_exec_mode=simple_protocol")
		if err != nil {
			return false, nil
		}
		return true, conn.Close(ctx)
	}); err != nil {
		t.Fatalf("%v\n%s", err, stderr.String())
	}
	return address
}
