package store

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strings"
	"sync"

	"modernc.org/sqlite"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Names are sorted by an expression, not by a column: the release before, which runs on the same tables during an upgrade, would
// not fill one. Nothing in the database itself names the function, so other programs read it as before.

// orderFunction is what fleet.OrderKey is called in SQLite.
const orderFunction = "order_key"

// byName is an expression to sort a column of names by, as fleet.OrderKey does.
func (s *Store) byName(column string) string {
	if s.pool == nil {
		return orderFunction + "(" + column + ")"
	}
	return fmt.Sprintf(`REGEXP_REPLACE(REGEXP_REPLACE(LOWER((%s) COLLATE "C"), '([0-9]+)', '00000000000000000000\1', 'g'), '0*([0-9]{20,})', '\1', 'g')`, column)
}

// troubleLast is false for servers that need a person: what was done to it last stopped, or asks; or the node is down, and nothing is
// being done to it. Package condition says the same of each server, and a test compares them.
const troubleLast = `(NOT EXISTS (SELECT 1 FROM operations
		WHERE operations.server_id = servers.id AND operations.state IN ('asking', 'failed') AND ` + nothingNewer + `)
	AND (state NOT IN ('unhealthy', 'broken') OR EXISTS (SELECT 1 FROM operations
		WHERE operations.server_id = servers.id AND operations.state IN ('pending', 'running', 'waiting'))))`

// serverOrder maps what a page may sort servers by to SQL: nothing a client sends reaches it. Those that are alike in that stand
// by their names.
func (s *Store) serverOrder(sort string) (string, error) {
	direction := ""
	if rest, ok := strings.CutPrefix(sort, "-"); ok {
		sort, direction = rest, " DESC"
	}
	name := s.byName("name")
	columns := map[string]string{
		"": name, "name": name, "hostname": s.byName("CASE WHEN hostname = '' THEN name ELSE hostname END"), "product": s.byName("product"),
		"location": s.byName("location"), "private": s.byName("private_ip"),
		"state": "state", "seen": "seen_at", "created": "created_at", "power": "power", "role": "role",
		"cores": "cores", "memory": "memory_bytes", "disks": "disk_bytes", "trouble": troubleLast,
	}
	column, ok := columns[sort]
	if !ok {
		return "", fleet.Errorf(fleet.Invalid, "servers cannot be sorted by %q", sort).
			WithHint("use name, hostname, product, location, state, power, role, private, cores, memory, disks, seen or created, with '-' in front for the other order")
	}
	if column == name {
		return " ORDER BY " + name + direction + ", id" + direction, nil
	}
	return " ORDER BY " + column + direction + ", " + name + ", id", nil
}

// ordering is SQLite with our function. A driver keeps what it was told for as long as the program runs: there is one.
var ordering = sync.OnceValues(func() (*sqlite.Driver, error) {
	d := &sqlite.Driver{}
	return d, d.RegisterFunction(orderFunction, &sqlite.FunctionImpl{
		NArgs: 1, Deterministic: true, VolatileArgs: true, // the key is a new string
		Scalar: func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
			name, _ := args[0].(string)
			return fleet.SortKey(name), nil
		},
	})
})

// orderingConnector opens connections that know our function.
type orderingConnector struct {
	driver *sqlite.Driver
	name   string
}

// Connect is for package sql.
func (c orderingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return c.driver.Open(c.name)
}

// Driver is for package sql.
func (c orderingConnector) Driver() driver.Driver { return c.driver }
