package fleet

import (
	"slices"
	"strings"
)

// Rename maps a released command to its current name. Remedies are stored, so they keep the released form.
type Rename struct {
	Released string
	Word     string // the argument or flag of the released command that selects the action, if any
	Current  string
}

// Renames lists the renamed commands. The first match counts.
var Renames = []Rename{
	{"account budgets", "", "account rate-limits"},
	{"account leftovers", "--delete", "orphan delete"},
	{"account leftovers", "--take-over", "orphan adopt"},
	{"account leftovers", "", "orphan list"},
	{"cluster approval", "--on", "approval enable"},
	{"cluster approval", "--off", "approval disable"},
	{"cluster approval", "", "approval show"},
	{"cluster backup drill", "", "cluster backup test"},
	{"cluster backup get", "", "cluster backup download"},
	{"cluster backup now", "", "cluster backup create"},
	{"cluster backup plan", "", "cluster backup schedule"},
	{"cluster firewall", "on", "firewall enable"},
	{"cluster firewall", "off", "firewall disable"},
	{"cluster firewall", "check", "firewall check"},
	{"cluster firewall", "", "firewall show"},
	{"cluster kubernetes", "", "cluster upgrade-k8s"},
	{"config modernise", "", "config migrate"},
	{"etcd alarms", "--disarm", "etcd disarm"},
	{"mirror", "", "registry-cache"},
	{"node service", "start", "service start"},
	{"node service", "stop", "service stop"},
	{"node service", "restart", "service restart"},
	{"notifier", "", "alert-channel"},
	{"patch modernise", "", "patch migrate"},
	{"patch off", "", "patch disable"},
	{"patch on", "", "patch enable"},
	{"person", "", "user"},
	{"rule off", "", "rule disable"},
	{"rule on", "", "rule enable"},
	{"server open-disks", "", "server unlock-disks"},
	{"server orders", "--drop", "order cancel"},
	{"server orders", "", "order list"},
	{"server power", "on", "server poweron"},
	{"server power", "off", "server poweroff"},
	{"server power", "cycle", "server power-cycle"},
	{"session end", "", "session revoke"},
}

// CommandLine returns a command in its current form, without the binary's name.
func CommandLine(action, target string, args ...string) string {
	name, args := currentForm(action, args)
	return strings.Join(append(strings.Fields(name+" "+target), args...), " ")
}

// CommandName returns the current name of the remedy's command, such as "order cancel".
func (r Remedy) CommandName() string {
	name, _ := currentForm(r.Action, r.Args)
	return name
}

func currentForm(action string, args []string) (name string, rest []string) {
	for _, r := range Renames {
		switch at := slices.Index(args, r.Word); {
		case r.Released != action:
		case r.Word == "":
			return r.Current, args
		case at >= 0:
			return r.Current, slices.Concat(args[:at], args[at+1:])
		}
	}
	return action, args
}
