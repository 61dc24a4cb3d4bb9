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

// Names are sorted by an expression instead of a column, because the previous release, which shares the tables during an
// upgrade, would not fill a column. The schema does not mention the function, so other programs can still read the database.

// sortKeyFunction is the name of fleet.SortKey in SQLite.
const sortKeyFunction = "order_key"

// sortKeySQL returns an SQL expression that sorts a column of names as fleet.SortKey does.
func (s *Store) sortKeySQL(column string) string {
	if s.pool == nil {
		return sortKeyFunction + "(" + column + ")"
	}
	return fmt.Sprintf(`REGEXP_REPLACE(REGEXP_REPLACE(LOWER((%s) COLLATE "C"), '([0-9]+)', '00000000000000000000\1', 'g'), '0*([0-9]{20,})', '\1', 'g')`, column)
}

// needsNoAttentionSQL is false for a server that needs a person: its last operation has failed or asks, or its node is down and
// no operation works on it. Package condition decides the same for each server, and a test compares the two.
const needsNoAttentionSQL = `(NOT EXISTS (SELECT 1 FROM operations
		WHERE operations.server_id = servers.id AND operations.state IN ('asking', 'failed') AND ` + isLatestSQL + `)
	AND (state NOT IN ('unhealthy', 'broken') OR EXISTS (SELECT 1 FROM operations
		WHERE operations.server_id = servers.id AND operations.state IN ('pending', 'running', 'waiting'))))`

// serverOrderBy maps a sort key to an ORDER BY clause, so that no client input reaches the SQL. Ties are sorted by name.
func (s *Store) serverOrderBy(sort string) (string, error) {
	direction := ""
	if rest, ok := strings.CutPrefix(sort, "-"); ok {
		sort, direction = rest, " DESC"
	}
	name := s.sortKeySQL("name")
	columns := map[string]string{
		"": name, "name": name, "hostname": s.sortKeySQL("CASE WHEN hostname = '' THEN name ELSE hostname END"), "product": s.sortKeySQL("product"),
		"location": s.sortKeySQL("location"), "private": s.sortKeySQL("private_ip"),
		"state": "state", "seen": "seen_at", "created": "created_at", "power": "power", "role": "role",
		"cores": "cores", "memory": "memory_bytes", "disks": "disk_bytes", "trouble": needsNoAttentionSQL,
	}
	column, ok := columns[sort]
	if !ok {
		return "", fleet.Errorf(fleet.Invalid, "servers cannot be sorted by %q", sort).
			WithHint("use name, hostname, product, location, state, power, role, private, cores, memory, disks, seen or created; prefix with '-' to reverse")
	}
	if column == name {
		return " ORDER BY " + name + direction + ", id" + direction, nil
	}
	return " ORDER BY " + column + direction + ", " + name + ", id", nil
}

// sqliteDriver returns the SQLite driver with our sort function. A driver keeps its functions for the life of the process, so
// there is only one.
var sqliteDriver = sync.OnceValues(func() (*sqlite.Driver, error) {
	d := &sqlite.Driver{}
	return d, d.RegisterFunction(sortKeyFunction, &sqlite.FunctionImpl{
		NArgs: 1, Deterministic: true, VolatileArgs: true, // the key is a new string
		Scalar: func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
			name, _ := args[0].(string)
			return fleet.SortKey(name), nil
		},
	})
})

// sqliteConnector opens connections with sqliteDriver.
type sqliteConnector struct {
	driver *sqlite.Driver
	name   string
}

// Connect implements driver.Connector.
func (c sqliteConnector) Connect(ctx context.Context) (driver.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return c.driver.Open(c.name)
}

// Driver implements driver.Connector.
func (c sqliteConnector) Driver() driver.Driver { return c.driver }
