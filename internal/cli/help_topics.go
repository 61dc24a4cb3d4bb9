package cli

// helpGroup is a titled list of subcommands in the help.
type helpGroup struct{ title, names string }

// dailyCommands is the top-level help. "help all" shows helpGroups instead.
var dailyCommands = []helpGroup{
	{"Get started:", "up demo login serve down"},
	{"Operate:", "status cluster pool server node etcd operation logs"},
	{"Configure:", "patch addon firewall plan apply"},
	{"Control access:", "user sso token"},
}

// helpGroups groups the subcommands of the commands that have many.
var helpGroups = map[string][]helpGroup{
	"talos-manager": {
		{"Get started:", "up demo login down"},
		{"Observe:", "status get describe logs log event audit alert-channel"},
		{"Clusters:", "cluster pool addon node service etcd firewall rule talosctl"},
		{"Servers:", "account server order orphan vswitch ssh-key"},
		{"Machine configs:", "patch recipe layer variable config machine-config secrets"},
		{"Images:", "schematic extension registry-cache"},
		{"Declarative configuration (GitOps):", "export plan apply import"},
		{"Operations:", "operation rollout gate approval"},
		{"Access:", "user sso token session whoami logout"},
		{"Manager:", "serve move backup database seal-key address"},
		{"CLI:", "context completion version help"},
	},
	"cluster": {
		{"Inspect:", "list show health top cost"},
		{"Access:", "kubeconfig talosconfig access rotate-ca replace-secrets"},
		{"Configure:", "update apply control-planes endpoint encrypt"},
		{"Maintain:", "upgrade upgrade-k8s lint reboot policy"},
		{"Back up and restore:", "backup recover take-ownership"},
		{"Create and delete:", "create adopt bootstrap destroy delete"},
	},
	"server": {
		{"Inspect:", "list show types sync probe"},
		{"Add:", "create add assign install adopt"},
		{"Configure:", "apply edit keep revert accept encrypt rename vswitch move price"},
		{"Maintain:", "cordon uncordon drain upgrade rollback"},
		{"Power:", "reboot shutdown poweron poweroff power-cycle"},
		{"Repair:", "replace renew-etcd rescue ssh boot unlock-disks recover-uuid override-uuid"},
		{"Wipe and remove:", "reset leave destroy remove"},
	},
}

const rootHelpFooter = `
More:
  talos-manager COMMAND --help   Flags and examples of a command
  talos-manager help all         All commands, and global flags
  talos-manager help exit-codes  Exit codes, for scripts
  talos-manager help WORD        Search for a command`

const conventionsHelp = `Commands find the manager through --url and --token, through TALOS_MANAGER_URL and
TALOS_MANAGER_TOKEN, or through the context that "up", "login" or "context add" saved. Commands that only work on files
need no manager.

Tables omit columns that do not fit the terminal. Pipes and -o wide get all columns; -o json and -o yaml print every
field. Where a command reads text, @FILE names a file and - is stdin. Durations look like 30s, 1h30m, 2d or 4w.`

const exitCodesHelp = `Exit codes:
    0  success
    1  other error
    2  usage error
    3  invalid input
    4  not found
    5  conflict, or a difference with --exit-code
    6  refused by a safety check
    7  not logged in, or permission denied
    8  unreachable, or --timeout expired
    9  the provider's rate limit is exhausted
   10  an operation failed
   11  an operation needs input
  130  interrupted`
