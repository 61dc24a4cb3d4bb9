package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestGuessesSuggestTheRightCommandAndRunNothing(t *testing.T) {
	t.Parallel()
	for guess, want := range map[string]string{
		"upgrade prod":                 "cluster upgrade",
		"upgrade kubernetes":           "cluster upgrade-k8s",
		"kubeconfig prod --merge":      "cluster kubeconfig",
		"health":                       "cluster health",
		"cluster status":               "cluster health",
		"cluster scale prod --count 3": "pool scale",
		"cluster restore":              "cluster recover",
		"etcd restore prod":            "cluster recover",
		"rollout status":               "operation list",
		"layer list":                   "patch list",
		"node delete worker-1 --yes":   "server destroy",
		"node reset worker-1 --yes":    "server reset",
		"firewall open prod 443":       "firewall enable",
		"create pool":                  "pool create",
		"uninstall":                    "down",
		"server lsit":                  "server list",
		"cluster destro prod --yes":    "cluster destroy",
	} {
		var out strings.Builder
		code := Run("", strings.Fields(guess), strings.NewReader(""), &out, &out)
		if code != 2 || !strings.Contains(out.String(), `did you mean "`+want+`"`) {
			t.Errorf("%s: want %s first, got exit code %d: %s", guess, want, code, &out)
		}
	}
}

func TestALaterWordDoesNotSelectANodeAction(t *testing.T) {
	t.Parallel()
	args := strings.Fields("node cancel reboot worker-1")
	if got := nounFirst(fullTree(), args); got[0] != "node" {
		t.Errorf("%q runs %q", args, got)
	}
}

func TestUsualCommandsWork(t *testing.T) {
	t.Parallel()
	for guess, want := range map[string]string{
		"node drain": "server drain", "node reboot": "server reboot", "firewall": "firewall", "user": "user",
		"nodepool": "pool", "cluster upgrade-k8s": "cluster upgrade-k8s", "server poweroff": "server poweroff",
		"token revoke": "token delete", "get patches": "patch list", "get users": "user list",
	} {
		if help := stdoutOf(t, strings.Fields(guess+" --help")...); !strings.Contains(help, "Usage:\n  talos-manager "+want) {
			t.Errorf("%s is not %s:\n%s", guess, want, help)
		}
	}
}

func TestHelpTablesMatchTheCommands(t *testing.T) {
	t.Parallel()
	root := fullTree()
	wantVisible := func(parent, name string) {
		if c := commandAt(root, parent+" "+name); c == nil || isHidden(c) {
			t.Errorf("there is no command %s %s", parent, name)
		}
	}
	for path := range keywords {
		wantVisible("", path)
	}
	for path, groups := range helpGroups {
		if path == root.Name() {
			path, groups = "", append(groups, dailyCommands...)
		}
		for _, g := range groups {
			for name := range strings.FieldsSeq(g.names) {
				wantVisible(path, name)
			}
		}
		if all := groupsOf(commandAt(root, path)); all[len(all)-1].names != "" {
			t.Errorf("%s: add to helpGroups:%s", path, all[len(all)-1].names)
		}
	}
}

func TestCommonTasksAreTwoStepsFromTheHelp(t *testing.T) {
	t.Parallel()
	top := stdoutOf(t, "--help")
	if n := strings.Count(top, "\n"); n > 50 {
		t.Errorf("the help has %d lines", n)
	}
	for task, command := range map[string]string{
		"scale a node pool": "pool", "set up SSO": "sso", "read-only access": "user", "rotate the CA": "cluster",
		"restore etcd": "etcd", "config drift": "cluster", "open port 443": "firewall", "upgrade Kubernetes": "cluster",
		"import.{0,20}cluster": "cluster", "delete everything": "down",
	} {
		help := strings.Join(strings.Fields(stdoutOf(t, command, "--help")), " ")
		if !strings.Contains(top, "\n  "+command+" ") || !regexp.MustCompile("(?i)"+task).MatchString(help) {
			t.Errorf("%q is not found through %s: %s", task, command, help)
		}
	}
	for topic, want := range map[string]string{"all": "\n  vswitch ", "exit-codes": " 11 ", "drift": "cluster apply"} {
		if help := stdoutOf(t, "help", topic); !strings.Contains(help, want) {
			t.Errorf("help %s lacks %q:\n%s", topic, want, help)
		}
	}
}
