package store

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// auditedTable describes what the audit log shows of a table's rows before and after a change.
type auditedTable struct {
	kind string // of the object that the rows belong to
	key  string // the column with the object's ID
	// columns lists the settings; what the manager observes is left out. A sealed column shows only that it changed.
	columns string
}

// auditedTables has the tables whose changes by a request are audited field by field. See tx.watch.
var auditedTables = map[string]auditedTable{
	"accounts": {"account", "id", `name, provider, token, login, password`},
	"clusters": {"cluster", "id", `name, endpoint, talos_version, kubernetes_version, wanted_talos, wanted_kubernetes, private_network,
		private_mtu, load_balancer, cloud_network, disk_policy, issuer, secrets, ` + nameOf("configs", "config") + `, ` + nameOf("schematics", "schematic") + `, ` + nameOf("vswitches", "vswitch")},
	"servers": {"server", "id", `name, provider_id AS address, role, hostname, private_ip, install_disk, ephemeral_disk, disk_policy, uuid_override,
		monthly_price,
		CASE WHEN draft THEN 'yes' END AS draft, ` + nameOf("clusters", "cluster") + `, ` + nameOf("configs", "config") + `, ` + nameOf("schematics", "schematic")},
	"rules": {"rule", "id", `name, COALESCE(off_pattern, pattern) AS pattern, labels, taints, CASE WHEN off_pattern IS NOT NULL THEN 'yes' END AS switched_off, ` +
		nameOf("clusters", "cluster")},
	"configs":           {"config", "id", `name`},
	"schematics":        {"schematic", "id", `name, body AS yaml`},
	"notifiers":         {"notifier", "id", `name, address, what`},
	"policies":          {"cluster", "cluster_id", `policy`},
	"firewalls":         {"cluster", "cluster_id", `settings AS firewall`},
	"gates":             {"cluster", "cluster_id", `name AS gate_name, gate`},
	"backup_plans":      {"cluster", "cluster_id", `plan`},
	"approval_clusters": {"cluster", "cluster_id", `'required' AS approval`},
	"people":            {"person", "id", `name, roles, group_roles`},
	"role_groups":       {"group", "name", `roles`},
	"tokens":            {"token", "id", `name, expires_at`},
	"role_tokens":       {"token", "id", `name, expires_at, roles, COALESCE((SELECT people.name FROM people WHERE people.id = owner_id), owner_id) AS owner`},
}

// nameOf returns the column with the name of the record that the column noun_id refers to.
func nameOf(table, noun string) string {
	return fmt.Sprintf(`(SELECT other.name FROM %s other WHERE other.id = record.%s_id) AS %[2]s`, table, noun)
}

// auditFields holds the fields of a record that are not empty.
type auditFields map[string]auditValue

type auditValue struct {
	text   string
	secret bool // text is only compared
}

func (f auditFields) set(name, text string, secret bool) {
	if !slices.Contains([]string{"", "0", "null", "{}", "[]"}, text) {
		f[strings.ReplaceAll(name, "_", " ")] = auditValue{text, secret}
	}
}

// readAuditFields returns the fields of an object in a table. On Postgres it locks the rows, so they stay as they are read.
func (t *tx) readAuditFields(ctx context.Context, table, id string) (auditFields, error) {
	query := `SELECT ` + auditedTables[table].columns + ` FROM ` + table + ` record WHERE ` + auditedTables[table].key + ` = $1`
	if t.store.pool != nil {
		query += ` FOR NO KEY UPDATE`
	}
	rows, err := queryMaps(ctx, t, query, sanitize(id))
	if err != nil {
		return nil, err
	}

	fields := auditFields{}
	for _, row := range rows {
		for name, value := range row {
			sealed, secret := value.([]byte)
			if secret {
				plain, err := t.store.box.Open(sealed, sealLocation(table, name, id))
				if err != nil { // credentials that cannot be opened must remain replaceable
					plain = sealed
				}
				value = string(plain)
			}
			if value == nil {
				continue
			}
			if err := t.addAuditField(ctx, fields, row, name, auditValue{fmt.Sprint(value), secret}); err != nil {
				return nil, err
			}
		}
	}
	return fields, nil
}

// queryMaps returns each row of a query by the names of its columns.
func queryMaps(ctx context.Context, q queryer, query string, args ...any) (all []map[string]any, err error) {
	rows, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}

	for rows.Next() {
		values, into := make([]any, len(names)), make([]any, len(names))
		for i := range values {
			into[i] = &values[i]
		}
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		row := map[string]any{}
		for i, name := range names {
			row[name] = values[i]
		}
		all = append(all, row)
	}
	return all, rows.Err()
}

// addAuditField adds a column of row to fields, in the form that people read.
func (t *tx) addAuditField(ctx context.Context, fields auditFields, row map[string]any, name string, v auditValue) (err error) {
	switch name {
	case "policy":
		addStruct[fleet.Policy](fields, "policy ", v)
	case "gate":
		addStruct[fleet.Gate](fields, fmt.Sprint("gate ", row["gate_name"], " "), v)
	case "gate_name":
	case "plan":
		addStruct[fleet.BackupPlan](fields, "backup ", v, "Destination", "Region", "Recipient", "Interval", "Keep", "KeepFor", "KeyMadeAt", "KeySavedAt")
	case "what":
		addStruct[notifierSettings](fields, "", v)
	case "expires_at":
		if micros, _ := strconv.ParseInt(v.text, 10, 64); micros != 0 {
			fields.set("expires", time.UnixMicro(micros).UTC().Format(time.RFC3339), false)
		}
	case "roles", "group_roles":
		v.text, err = t.describeRoles(ctx, v.text)
		fields.set(name, v.text, false)
	default:
		fields.set(name, v.text, v.secret)
	}
	return err
}

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

// addStruct adds the fields of a T that is stored as JSON. Of a secret value, only the fields in public are shown.
func addStruct[T any](fields auditFields, prefix string, v auditValue, public ...string) {
	var record T
	if json.Unmarshal([]byte(v.text), &record) != nil {
		return
	}
	for field, value := range reflect.ValueOf(record).Fields() {
		if value.IsZero() {
			continue
		}
		name := strings.ToLower(wordStart.ReplaceAllString(field.Name, "$1 $2"))
		fields.set(prefix+name, fmt.Sprint(value), v.secret && !slices.Contains(public, field.Name))
	}
}

// describeRoles returns a stored rights.Set in words.
func (t *tx) describeRoles(ctx context.Context, stored string) (string, error) {
	var roles rights.Set
	if err := json.Unmarshal([]byte(stored), &roles); err != nil || len(roles) == 0 {
		return "", err
	}
	names := map[string]string{}
	for _, b := range roles {
		names[b.ClusterID] = displayName(ctx, t, "clusters", b.ClusterID)
	}
	return roles.Describe(names), nil
}

// The limits of an entry's changes: their number, and the bytes of a value.
const (
	maxAuditChanges = 50
	maxAuditValue   = 2000
)

// compareAuditFields returns the fields that differ, sorted by name.
func compareAuditFields(before, after auditFields) (changes []AuditChange) {
	all := auditFields{}
	maps.Copy(all, before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if before[name] == after[name] {
			continue
		}
		c := AuditChange{Field: name, Before: before[name].shown(), After: after[name].shown()}
		if all[name].secret && c.Before == c.After {
			c.After = "(hidden, changed)"
		}
		changes = append(changes, c)
	}
	return changes
}

func (v auditValue) shown() string {
	if v.secret {
		return "(hidden)"
	}
	return shorten(v.text, maxAuditValue)
}

// layerChanges returns the revisions of a layer that a save replaced. The log has no text of patches: they are stored sealed,
// because they may hold secrets that nothing recognizes, and an entry could never be cleaned.
func layerChanges(old, updated fleet.Layer) (changes []AuditChange) {
	if old.Revision != updated.Revision {
		changes = append(changes, AuditChange{Field: AuditRevision, Before: old.Revision, After: updated.Revision})
	}
	if old.Draft != updated.Draft {
		changes = append(changes, AuditChange{Field: AuditDraft, Before: cmp.Or(old.Draft, old.Revision), After: updated.Draft})
	}
	return changes
}

// The fields of changes whose values are revisions of a layer.
const (
	AuditRevision = "revision"
	AuditDraft    = "draft revision"
)
