package rights

// Rule is what an action needs.
type Rule struct {
	Level
	// Everywhere requires the level everywhere. Without it, the level counts in the clusters of the action's target, and an
	// action without a target sees only the clusters in which the caller has the level.
	Everywhere bool
	// FirstStepOf names the action that this one prepares. A refusal asks for that action's role, which completes the job.
	FirstStepOf string
}

// String returns "operator", "administrator with secrets everywhere", or "a login" if the rule needs no role.
func (r Rule) String() string {
	switch {
	case r.Role == "":
		return "a login"
	case r.Everywhere:
		return r.Level.String() + " everywhere"
	}
	return r.Level.String()
}

var (
	anybody       = Rule{} // who is logged in, also without a role
	read          = Rule{Level: Level{Role: Reader}}
	operate       = Rule{Level: Level{Role: Operator}}
	administer    = Rule{Level: Level{Role: Administrator}}
	readSecrets   = Rule{Level: Level{Role: Reader, Secrets: true}}
	secrets       = Rule{Level: Level{Role: Administrator, Secrets: true}}
	readAll       = Rule{Level: read.Level, Everywhere: true}
	operateAll    = Rule{Level: operate.Level, Everywhere: true}
	administerAll = Rule{Level: administer.Level, Everywhere: true}
	secretsAll    = Rule{Level: secrets.Level, Everywhere: true}
)

// RuleOf returns the rule of an action, and whether the action is known. An unknown one needs every right.
func RuleOf(action string) (Rule, bool) {
	if r, ok := rules[action]; ok {
		return r, true
	}
	return secretsAll, false
}

// rules has the rule of every action. An action is the ID of a route in the OpenAPI document. The pages use the same names.
var rules = map[string]Rule{
	// What the manager knows of itself, and tools that read no records.
	"show-version":        anybody,
	"list-talos-releases": read,
	"show-ssh-key":        read,
	"show-fleet-schema":   read,
	"lint":                read,
	"modernise":           read,
	"complete":            read,
	"hover":               read,
	"list-recipes":        read,
	"show-recipe":         read,
	"list-extensions":     read,
	"list-overlays":       read,
	"show-mirror":         readAll,
	"check-address":       operateAll,
	"change-seal-key":     secretsAll,

	// Accounts.
	"list-accounts":  readAll,
	"show-account":   readAll,
	"list-budgets":   readAll,
	"list-vswitches": read,
	"check-account":  operateAll,
	"sync-account":   operateAll,
	"sync-servers":   operateAll,
	"add-account":    administerAll,
	"find-accounts":  administerAll,
	"remove-account": administerAll,
	"rotate-account": administerAll,

	"list-leftovers":     operateAll, // it uses the account's calls
	"take-over-leftover": administerAll,
	"delete-leftover":    administerAll,
	"destroy-leftover":   administerAll,

	// Servers and nodes.
	"list-servers":                read,
	"resolve-servers":             read,
	"show-server":                 read,
	"show-node":                   read,
	"list-server-usage":           read,
	"show-node-log":               read,
	"show-machine-config":         read,
	"diff-machine-configs":        read,
	"explain-machine-config":      read,
	"preview-machine-config-edit": read,
	"preview-accept-running":      read,
	"preview-install":             read,
	"plan-installs":               read,
	"probe-server":                operate,
	"boot-server":                 operate,
	"rescue-server":               operate,
	"read-node-file":              operate,
	"collect-support":             operate,
	"change-node-service":         operate,
	"install-server":              operate,
	"install-servers":             operate,
	"edit-machine-config":         administer,
	"find-foreign-nodes":          operateAll,
	"change-server":               administer,
	"assign-server":               administer,
	"assign-servers":              administer, // everywhere, for a new cluster or an unassigned server
	"recover-uuid":                administer,
	"accept-running":              administer,
	"open-disks":                  administer,
	"add-server":                  administerAll,
	"remove-server":               administerAll,
	"let-in":                      secrets,

	// Orders of Cloud servers. They spend the money of an account, which belongs to no cluster.
	"list-orders":       read,
	"list-server-types": readAll,
	"quote-servers":     {Level: read.Level, Everywhere: true, FirstStepOf: "create-servers"},
	"create-servers":    administerAll,
	"drop-order":        administerAll,

	// Clusters.
	"list-clusters":            read,
	"show-cluster":             read,
	"list-costs":               read,
	"show-cluster-cost":        read,
	"show-cluster-health":      read,
	"show-cluster-usage":       read,
	"list-cluster-usage":       read,
	"list-troubles":            read,
	"preview-cluster-endpoint": read,
	"lint-cluster":             read,
	"show-etcd":                read,
	"list-etcd-snapshots":      read,
	"list-gates":               read,
	"show-policy":              read,
	"show-firewall":            read,
	"preview-firewall":         read,
	"check-firewall":           operate,
	"set-firewall":             administer,
	"list-worker-groups":       read,
	"preview-worker-group":     read,       // everywhere, if it costs money
	"set-worker-group":         administer, // everywhere, if it costs money
	"show-backup-plan":         read,
	"list-backups":             read,
	"list-drills":              read,
	"list-access":              read,
	"list-remaining-access":    read,
	"issue-certificate":        read, // its rights are the caller's; for Talos, it needs secrets
	"show-approval":            read,
	"forfeit-etcd":             operate,
	"disarm-etcd":              operate,
	"test-gates":               operate,
	"note-drill":               operate,
	"update-cluster":           administer,
	"delete-cluster":           administer,
	"adopt-nodes":              administer,
	"set-cluster-endpoint":     administer,
	"bootstrap-cluster":        administer,
	"remove-etcd-member":       administer,
	"set-gate":                 administer,
	"remove-gate":              administer,
	"set-policy":               administer,
	"set-approval":             administer,
	"set-backup-plan":          secrets, // its recipient can read the secrets
	"create-cluster":           administerAll,
	"get-etcd-snapshot":        readSecrets,
	"get-backup":               readSecrets,
	"show-talosconfig":         secrets,
	"show-kubeconfig":          secrets,
	"give-access":              secrets,
	"dismiss-access":           secrets,
	"take-etcd-snapshot":       secrets,
	"replace-cluster-secrets":  secrets,

	// Add-ons. A chart can read every Secret of its cluster.
	"list-addons":   read,
	"preview-addon": secrets, // everywhere, if it holds the token
	"change-addon":  secrets, // likewise

	// Settings of nodes. Operators write drafts; package patches refuses their other saves.
	"list-configs":         read,
	"show-config":          read,
	"list-drafts":          read,
	"show-layer":           read,
	"list-layer-revisions": read,
	"show-layer-revision":  read,
	"diff-layer":           read,
	"blame-layer":          read,
	"plan":                 read,
	"list-schematics":      read,
	"show-schematic":       read,
	"check-schematic":      read,
	"list-own-extensions":  read,
	"show-own-extension":   read,
	"list-rules":           read,
	"preview-rule":         read,
	"preview-rule-update":  read,
	"export-fleet":         read,
	"plan-fleet":           readAll,
	"update-layer":         operate,
	"add-patch":            operate,
	"change-patch":         operate,
	"remove-patch":         operate,
	"set-variable":         operate,
	"unset-variable":       operate,
	"revert-layer":         operate,
	"discard-layer":        operate,
	"modernise-patch":      operate,
	"apply-recipe":         operate,
	"publish-layer":        administer,
	"update-config":        administer,
	"delete-config":        administer,
	"update-schematic":     administer,
	"delete-schematic":     administer,
	"add-extension":        administerAll,
	"create-rule":          administer,
	"update-rule":          administer,
	"delete-rule":          administer,
	"create-config":        administerAll,
	"create-schematic":     administerAll,
	"apply-fleet":          administerAll,

	// Operations. To continue one also needs the right to start it.
	"list-operations":       read,
	"show-operation":        read,
	"show-operation-log":    read,
	"follow-operation":      read,
	"list-blockers":         read,
	"list-operations-alike": read,
	"preview-operation":     read,
	"list-events":           read,
	"search-logs":           read,
	"follow-logs":           read,
	"show-log-status":       read,
	"cancel-operation":      operate,
	"retry-operation":       operate,
	"retry-operations":      operate,
	"skip-step":             operate,
	"approve-operation":     operate,
	"approve-operations":    operate,
	"continue-alone":        operate,
	"pause-operation":       operate,
	"resume-operation":      operate,
	"stop-operation":        operate,
	"leave-out":             operate,

	// Single sign-on. Package access also requires the rights that a group gives.
	"list-groups":      administerAll,
	"set-group":        administerAll,
	"remove-group":     administerAll,
	"list-identities":  administerAll,
	"unblock-identity": administerAll,

	// The audit log.
	"list-audit":       administer,
	"show-audit-entry": administer,
	"export-audit":     administer,

	// Alerts.
	"list-notifiers":  readAll,
	"show-metrics":    read,
	"test-notifier":   operateAll,
	"add-notifier":    administerAll,
	"update-notifier": administerAll,
	"remove-notifier": administerAll,

	// People. Package access also refuses to give, or to change a person who has, a right that the caller lacks.
	"list-people":      administerAll,
	"show-person":      administerAll,
	"add-person":       administerAll,
	"update-person":    administerAll,
	"reset-person":     administerAll,
	"remove-person":    administerAll,
	"disable-admin":    secretsAll,
	"list-sessions":    anybody, // one's own; administrators everywhere also those of others
	"end-session":      anybody,
	"end-sessions":     anybody,
	"change-own-login": anybody, // only on the page, and never by a token

	// Tokens. Package access limits each caller to their own tokens and rights.
	"show-me":               anybody,
	"list-tokens":           anybody,
	"create-token":          anybody,
	"renew-token":           anybody,
	"delete-token":          anybody,
	"confirm-command-login": anybody,
	"update-token":          administerAll,

	// Pages that have no twin in the API.
	"open-pages":    anybody, // the overview, the settings and error pages show each part only to those who may see it
	"show-secrets":  readSecrets,
	"show-settings": readAll,

	// The start of an operation, by verb.Verb.Action. Options and questions can need more: see package operation.
	"start-routine-operation": operate,
	"start-operation":         administer,
}
