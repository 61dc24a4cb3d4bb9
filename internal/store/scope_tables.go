package store

import (
	"regexp"
	"strings"
	"sync"
)

// Conditions of tableScopes. $scope stands for the list of the clusters' IDs, and own is the row in question.
const (
	allRows = "TRUE"
	noRows  = "FALSE"

	inScope = `cluster_id IN $scope`

	serversInScope = `SELECT id FROM "servers" WHERE cluster_id IN $scope`
	configsInScope = `SELECT config_id FROM "clusters" WHERE id IN $scope
		UNION ALL SELECT config_id FROM "servers" WHERE cluster_id IN $scope AND config_id IS NOT NULL
		UNION ALL SELECT config_id FROM "worker_groups" WHERE cluster_id IN $scope`
	schematicsInScope = `SELECT schematic_id FROM "clusters" WHERE id IN $scope
		UNION ALL SELECT schematic_id FROM "servers" WHERE cluster_id IN $scope AND schematic_id IS NOT NULL
		UNION ALL SELECT schematic_id FROM "worker_groups" WHERE cluster_id IN $scope`

	inScopeOrFleetWide = `(cluster_id IS NULL OR cluster_id IN $scope)`
	ofServerInScope    = `EXISTS (SELECT 1 FROM "servers" owner WHERE owner.id = server_id AND owner.cluster_id IN $scope)`
	ofOperationInScope = `EXISTS (SELECT 1 FROM "operations" owner WHERE owner.id = operation_id AND owner.cluster_id IN $scope)`
	ofLayerInScope     = `CASE scope
		WHEN 'server' THEN EXISTS (SELECT 1 FROM "servers" owner WHERE owner.id = owner_id AND owner.cluster_id IN $scope)
		WHEN 'config' THEN owner_id IN (` + configsInScope + `)
		ELSE REPLACE(REPLACE(owner_id, '/controlplane', ''), '/worker', '') IN $scope END`
)

// tableScopes has the condition for the rows of each table that a limited scope sees. A table with a column cluster_id needs no
// line: its condition is inScope.
var tableScopes = map[string]string{
	"clusters": `id IN $scope`,
	// COALESCE keeps the plans that the queries have without a scope. By the index of clusters, each would read all of a large one.
	"servers": `COALESCE(cluster_id, '') IN $scope`,

	// What the clusters use. An account has other servers too, but its driver and its name are needed for these.
	"accounts":   `EXISTS (SELECT 1 FROM "servers" s WHERE s.account_id = own.id AND s.cluster_id IN $scope)`,
	"configs":    `id IN (` + configsInScope + `)`,
	"schematics": `id IN (` + schematicsInScope + `)`,
	"vswitches": `(id IN (SELECT vswitch_id FROM "clusters" WHERE id IN $scope)
		OR EXISTS (SELECT 1 FROM "servers" s WHERE s.vswitch_id = own.id AND s.cluster_id IN $scope))`,
	"extensions": `id IN (SELECT extension_id FROM "extension_uses" WHERE cluster_id IN $scope)`,

	// What applies to the clusters, also if it applies to all.
	"rules":                 inScopeOrFleetWide,
	"dismissed_precautions": inScopeOrFleetWide,

	// What belongs to one of the records above.
	"arms":             ofServerInScope,
	"server_serials":   ofServerInScope,
	"operation_steps":  ofOperationInScope,
	"operation_log":    ofOperationInScope,
	"operation_values": ofOperationInScope,
	"layers":           ofLayerInScope,
	// What a server was given in another cluster may hold secrets of that cluster.
	"layer_revisions": `(` + ofLayerInScope + ` AND NOT (scope = 'server' AND EXISTS (
		SELECT 1 FROM "events" other WHERE other.target_id = own.owner_id AND other.at >= own.saved_at
		AND other.cluster_id <> '' AND other.cluster_id NOT IN $scope)))`,
	"hours": `(subject_id = '' OR subject_id IN $scope
		OR EXISTS (SELECT 1 FROM "servers" owner WHERE owner.id = subject_id AND owner.cluster_id IN $scope))`,
	"events": `(cluster_id IN $scope OR target_id IN (` + configsInScope + ` UNION ALL ` + schematicsInScope + `
		UNION ALL SELECT id FROM "rules" WHERE cluster_id IS NULL))`,
	"file_parts": `(owner_id IN $scope OR owner_id IN (` + serversInScope + ` UNION ALL ` + configsInScope + ` UNION ALL ` + schematicsInScope + `
		UNION ALL SELECT id FROM "rules" WHERE ` + inScopeOrFleetWide + `))`,

	// Alerts are about the whole fleet.
	"notifiers":    noRows,
	"notices":      noRows,
	"notices_told": noRows,

	"audit_pending": noRows,
	"bills":         noRows,

	// These are read only by a key from a filtered table, or by a random one.
	"config_contents":      allRows,
	"etcd_snapshot_pieces": allRows,
	"extension_pieces":     allRows,
	"budgets":              allRows,
	"sent_forms":           allRows,

	// These are about the manager itself. The rules of their routes decide who sees them.
	"leases":         allRows,
	"counters":       allRows,
	"identities":     allRows,
	"role_groups":    allRows,
	"settings":       allRows,
	"ssh_keys":       allRows,
	"own_secrets":    allRows,
	"ended_sessions": allRows,
	"sessions":       allRows,
	"credentials":    allRows,
	"guesses":        allRows,
	"tokens":         allRows,
	"role_tokens":    allRows,
	"command_logins": allRows,
	"former_rights":  allRows,
	"people":         allRows,
}

// tableStatementPattern matches the statements of migrations that create or drop a table.
var tableStatementPattern = regexp.MustCompile(`(?ms)^(CREATE|DROP) TABLE (\w+)(.*?);$`)

// tableConditions returns the condition of every table that the migrations create. It is "" for a table that lacks one.
var tableConditions = sync.OnceValue(func() map[string]string {
	conditions := map[string]string{}
	files, _ := migrationFiles.ReadDir("migrations") // they are embedded
	for _, f := range files {
		text, _ := migrationFiles.ReadFile("migrations/" + f.Name())
		for _, m := range tableStatementPattern.FindAllStringSubmatch(string(text), -1) {
			verb, table, definition := m[1], m[2], m[3]
			conditions[table] = tableScopes[table]
			if verb == "DROP" {
				delete(conditions, table)
			} else if conditions[table] == "" && strings.Contains(definition, " cluster_id ") {
				conditions[table] = inScope
			}
		}
	}
	return conditions
})
