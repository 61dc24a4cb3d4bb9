package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"
	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const defaultClusterName = "first"

// upFlags hold the answers to the questions of up.
type upFlags struct {
	stdin                   credentialsInput
	user                    string
	servers, controlPlanes  []string
	cloud                   cloudFlags
	answers                 []string
	diskPolicy              string
	yes                     bool
	firewall, namesFirewall bool
	timeout                 time.Duration
}

// upRun is one run of up. It keeps no state between runs: each one reads from the manager what is left to do.
type upRun struct {
	*program
	flags   upFlags
	local   *localManager // nil for a manager that up does not start
	client  *client.Client
	cluster client.Cluster // without an ID until it is created
	answers installAnswers

	retriedOrders     []client.Order                // as they were before
	hasUnfilledOrders bool                          // the run has failed for servers that were not created
	wantedSize        int                           // the servers that the cluster has once this run has succeeded
	account           client.Ref                    // has the given credentials; zero if none were given
	foreignNodes      map[string]client.ForeignNode // by server ID; set by findForeignNodes
}

func (p *program) upCommand() *cobra.Command {
	u := &upRun{program: p}
	cmd := &cobra.Command{
		Use: "up [CLUSTER]", Short: "Turn new or rented servers into a healthy cluster, with a kubeconfig",
		Long: `Turn new Cloud servers, or Hetzner servers that you have, into a healthy cluster,
and add it to the kubeconfig of kubectl. The command asks for what is missing,
and shows what it will do and cost before any server is ordered or restarts.
Without CLUSTER, it takes the manager's only cluster, or calls a new one "first".

It uses the manager of --url or of the current context. Without one, it starts a
manager in the background that only this computer can reach.

Run it again at any time: it starts that manager if it has stopped, continues
unfinished orders and installs, and shows the health of the cluster. --count is
the size of the cluster, so nothing is ordered twice. After a sold-out type or
a project limit, --type, --location and --count replace the unfilled orders.

Without a terminal, flags give the answers. --yes never deletes data: that needs
--answer with the disk's serial number, or --disk-policy. If an install's question
stays open, the exit code is 11. --yes orders servers only together with --type.`,
		Example: `  talos-manager up
  talos-manager up prod --type cpx32 --location fsn1 --count 5
  HCLOUD_TOKEN=$(cat token) talos-manager up prod --servers cp-1,worker-1 --yes
  talos-manager up prod --user '#ws+abc' --password-stdin --servers all --answer smallest --answer db-1=S675NX1T364492 --yes < password`,
		Args: expectArgs("[CLUSTER]"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				u.cluster.Name = args[0]
			}
			if u.flags.namesFirewall = cmd.Flags().Changed("firewall"); !u.flags.namesFirewall {
				u.flags.firewall = u.IsInteractive() && !u.flags.yes // only a person who sees the proposal gets it
			}
			if cmd.Flags().Changed("count") && u.flags.cloud.count < 1 {
				return &term.UsageError{Text: "up: --count must be at least 1", Hint: "it is the number of all servers of the cluster"}
			}
			if err := u.checkFlags(); err != nil {
				return err
			}
			return p.addTokenSourceHint(addCLIHint(u.run(cmd.Context())))
		},
	}
	u.flags.add(cmd)
	p.completeFlag(cmd, "servers", serverNames)
	p.completeFlag(cmd, "control-planes", serverNames)
	p.completeFlag(cmd, "type", serverTypeNames(&u.flags.cloud.account))
	p.completeFlag(cmd, "location", offeredLocations(&u.flags.cloud.account, &u.flags.cloud.serverType))
	p.completeFlag(cmd, "account", accountNames)
	return cmd
}

func (o *upFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&o.stdin.token, "token-stdin", false, "read the token of a Cloud project from stdin (or set HCLOUD_TOKEN)")
	f.StringVar(&o.user, "user", "", "Robot webservice user (HETZNER_WEBSERVICE_USER)")
	f.BoolVar(&o.stdin.password, "password-stdin", false, "read its password from stdin (or set HETZNER_WEBSERVICE_PASSWORD)")
	f.StringSliceVar(&o.servers, "servers", nil, "servers to install; for a new cluster also a pattern like 'worker-*', or all")
	f.StringSliceVar(&o.controlPlanes, "control-planes", nil, "servers that become control planes; default: by their names, else the first one or three")
	f.StringVar(&o.cloud.serverType, "type", "", "create the missing servers in the Cloud, of this type, like cpx32")
	f.StringSliceVar(&o.cloud.locations, "location", nil, "where to create them, like fsn1; they are spread over several")
	f.IntVar(&o.cloud.count, "count", 0, "how many servers the cluster has in the end; of three or more in a new cluster, three are control planes")
	f.StringVar(&o.cloud.account, "account", "", "Cloud project that pays for them, if the manager has several")
	f.StringArrayVar(&o.answers, "answer", nil, "answer to an install's question: smallest (blank disk), hide (old systems on other disks), or SERVER=SERIAL, which chooses that disk and deletes its data")
	f.StringVar(&o.diskPolicy, "disk-policy", "", "what new installs overwrite without a question: clean-only, wipe-ours or wipe-all")
	f.BoolVar(&o.firewall, "firewall", false, "give a new cluster a firewall that closes the ports it does not need; the question proposes it, --yes alone does not")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask before the servers restart, or before those of --type are ordered")
	f.DurationVar(&o.timeout, "timeout", 0, "stop waiting after this time, with exit code 8; the installs continue. The default is no limit")
	completeFlagValues(cmd, "disk-policy", client.CleanOnly, client.WipeOurs, client.WipeAll)
	cmd.MarkFlagsMutuallyExclusive("token-stdin", "password-stdin")
	cmd.MarkFlagsMutuallyExclusive("token-stdin", "user")
}

func (o *upFlags) namesServers() bool { return len(o.servers)+len(o.controlPlanes) > 0 }

func (o *upFlags) addsServers() bool { return o.namesServers() || o.cloud.isSet() }

// checkFlags refuses mistakes that show without a manager.
func (u *upRun) checkFlags() (err error) {
	if u.token != "" && !strings.HasPrefix(u.token, "tm_") {
		return &term.UsageError{Text: "up: --token is for the API token of a manager, which begins with tm_", Hint: "give the token of a Cloud project by HCLOUD_TOKEN or --token-stdin"}
	}
	if u.answers, err = parseInstallAnswers(u.flags.answers); err != nil {
		return err
	}
	if err := u.checkCloudFlags(); err != nil {
		return err
	}
	if err := fleet.CheckName("cluster", cmp.Or(u.cluster.Name, defaultClusterName)); err != nil {
		return err
	}
	return fleet.DiskPolicy(u.flags.diskPolicy).Check()
}

// checkAnswersForNewManager lists everything that a script must add, before a manager is started for nothing.
func (u *upRun) checkAnswersForNewManager() error {
	if u.IsInteractive() {
		return nil
	}
	problems := []error{u.checkCredentialsGiven()}
	if !u.flags.addsServers() {
		problems = append(problems, missingServers())
	}
	if !u.flags.yes {
		problems = append(problems, missingConfirmation(u.flags.cloud.isSet()))
	}
	return errors.Join(problems...)
}

func missingAnswer(what, hint string) error {
	return &term.UsageError{Text: "up: nobody is at a terminal to name " + what, Hint: hint}
}

func missingServers() error {
	return missingAnswer("the servers", "add --servers NAME,NAME or --servers all. For new Cloud servers, add --type, --location and --count")
}

func missingConfirmation(orders bool) error {
	effect := "restart"
	if orders {
		effect = "be ordered"
	}
	return fleet.Errorf(fleet.Refused, "up: servers will %s, and nobody is at a terminal to confirm it", effect).WithHint("add --yes if you want that")
}

func (u *upRun) run(ctx context.Context) error {
	unlock, err := u.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := u.connect(ctx); err != nil {
		return err
	}
	clusters, err := u.client.Clusters(ctx)
	if err != nil {
		return err
	}
	if u.cluster.Name == "" && len(clusters.Items) > 1 {
		return u.listClusters(clusters)
	}
	u.cluster = chooseCluster(clusters.Items, u.cluster.Name)
	if u.cluster.ID != "" && u.flags.namesFirewall && u.flags.firewall != u.cluster.Firewall {
		return &term.UsageError{Text: "up: --firewall is for a new cluster, and " + u.cluster.Name + " exists", Hint: "leave it out, and use the command cluster firewall"}
	}

	installs, err := u.startInstalls(ctx)
	if err != nil {
		return err
	}
	if err := u.updateOwnContexts(ctx); err != nil {
		return err
	}
	unlock()
	health, err := u.awaitCluster(ctx, installs)
	if err != nil && u.hasUnfilledOrders {
		return errors.Join(err, u.saveKubeconfigOfPartialCluster(ctx))
	}
	if err != nil {
		return err
	}
	return u.finish(ctx, health)
}

// lock keeps two runs of one user from starting the same things. Without a writable folder there is no lock; the manager still
// refuses a second install on a server. unlock may be called twice.
func (u *upRun) lock(ctx context.Context) (unlock func(), err error) {
	lock, err := tryUpLock()
	if err != nil {
		return func() {}, nil //nolint:nilerr // see above
	}
	if !lock.Locked() {
		u.Notef("waiting for another talos-manager up on this computer; it may have a question")
		err = wait.Until(ctx, "another up", managerPollInterval, func(context.Context) (bool, error) { return lock.TryLock() })
	}
	if err != nil {
		return nil, err
	}
	return func() { lock.Close() }, nil
}

// tryUpLock returns the lock, which is not acquired if another run holds it.
func tryUpLock() (*flock.Flock, error) {
	file, err := contextFilePath()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	lock := flock.New(file + ".lock")
	_, err = lock.TryLock()
	return lock, err
}

// chooseCluster returns the named cluster, or the only one if name is empty. A cluster that does not exist has only its name.
func chooseCluster(all []client.Cluster, name string) client.Cluster {
	if i := slices.IndexFunc(all, func(c client.Cluster) bool { return name == "" || c.Name == name || c.ID == name }); i >= 0 {
		return all[i]
	}
	return client.Cluster{Name: cmp.Or(name, defaultClusterName)}
}

func (u *upRun) listClusters(all client.List[client.Cluster]) error {
	if u.flags.addsServers() {
		names := lists.Map(all.Items, func(c client.Cluster) string { return c.Name })
		return &term.UsageError{Text: "up: which cluster? There are " + term.SummarizeNames(names), Hint: u.commandLineWith("CLUSTER")}
	}
	defer u.Notef("To continue with one of them, or for a new one: talos-manager up CLUSTER")
	return clusterList.show(u.program, all.Items, all)
}

// finish saves the kubeconfig if Kubernetes answers, and reports the cluster's health.
func (u *upRun) finish(ctx context.Context, h client.ClusterHealth) (err error) {
	if u.cluster, err = u.client.Cluster(ctx, u.cluster.ID); err != nil {
		return err
	}
	kubectl := ""
	if h.Kubernetes.Version != "" {
		kubectl, err = u.ensureKubeconfig(ctx)
	}
	if !isComplete(h) {
		problem := fmt.Errorf("cluster %s is not healthy:\n  %s", u.cluster.Name, strings.Join(healthProblems(h), "\n  "))
		return errors.Join(u.show(u.cluster, func(t *term.Table) { writeHealthTable(t, h); writeCauses(t, h.Causes) }), problem, err)
	}
	if err != nil {
		return err
	}

	defer u.noteWhyNoPodStarts(h.Kubernetes)
	return u.show(u.cluster, func(t *term.Table) {
		state := "healthy"
		if len(h.Kubernetes.Awaits) > 0 {
			state = "installed"
		}
		fmt.Fprintf(t, "Cluster %s is %s: %s, Kubernetes %s.\n",
			u.cluster.Name, state, fleet.FormatCount(len(h.Nodes), "node"), term.StripControlChars(h.Kubernetes.Version))
		fmt.Fprintf(t, "  use it\t%s get nodes\n", kubectl)
		fmt.Fprintf(t, "  look at it\t%s\n", u.client.URL())
		fmt.Fprintf(t, "  add servers\ttalos-manager up %s %s\n", u.cluster.Name, u.flagsForMoreServers(len(h.Nodes)))
		if u.cluster.Firewall {
			fmt.Fprintf(t, "  open ports\ttalos-manager cluster firewall %s on --port web\n", u.cluster.Name)
		}
		fmt.Fprintf(t, "  remove it\ttalos-manager down %s\n", u.cluster.Name)
		if u.local != nil {
			fmt.Fprintf(t, "  for lasting use\ttalos-manager move USER@SERVER --host NAME\n")
			fmt.Fprintf(t, "Until then, only this computer has the cluster's keys: back up the data folder.\n")
		}
	})
}

func (u *upRun) noteWhyNoPodStarts(k client.KubernetesHealth) {
	if k.SchedulingWarning != "" {
		u.Notef("Warning: %s", term.StripControlChars(k.SchedulingWarning))
	}
	if len(k.Awaits) > 0 {
		u.Notef("Install your %s now. Until then, no ordinary pod can start.", term.StripControlChars(strings.Join(k.Awaits, " and ")))
	}
}

func (u *upRun) flagsForMoreServers(nodes int) string {
	if f := u.flags.cloud; f.serverType != "" && len(f.locations) > 0 {
		return fmt.Sprintf("--type %s --location %s --count %d", f.serverType, strings.Join(f.locations, ","), nodes+1)
	}
	return "--servers NAME"
}

// isComplete reports whether the cluster is healthy, or only lacks what the user installs with its kubeconfig.
func isComplete(h client.ClusterHealth) bool {
	return len(healthProblems(h)) == 0 || len(h.Kubernetes.Awaits) > 0
}

// healthProblems also counts nodes that are still joining, which the health check only notes.
func healthProblems(h client.ClusterHealth) []string {
	if len(h.Problems) > 0 {
		return h.Problems
	}
	var problems []string
	for _, n := range h.Nodes {
		if !slices.ContainsFunc(h.Kubernetes.Nodes, func(k client.KubernetesNode) bool { return k.Name == n.Hostname && k.Ready }) {
			problems = append(problems, "node "+n.Hostname+" is not Ready")
		}
	}
	if len(h.Nodes) == 0 {
		problems = append(problems, "it has no nodes")
	}
	return problems
}
