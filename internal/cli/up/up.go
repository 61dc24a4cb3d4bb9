package up

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/localmanager"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
)

const (
	defaultClusterName = "first"
	lockPollInterval   = 50 * time.Millisecond
)

// Flags hold the answers to the questions of up.
type Flags struct {
	TokenStdin, PasswordStdin bool
	User                      string
	Servers, ControlPlanes    []string
	Cloud                     CloudFlags
	Answers                   []string
	DiskPolicy                string
	Yes                       bool
	DryRun                    bool
	MaxMonthly                string
	Setup                     SetupFlags
	Timeout                   time.Duration
	Files                     []client.File // replace the flags that describe the cluster
	AllowDelete               []string
	PrintFile                 bool
}

// upRun is one run of up. It keeps no state between runs: each one reads from the manager what is left to do.
type upRun struct {
	Env
	flags   Flags
	local   *localmanager.Manager // nil for a manager that up does not start
	client  *client.Client
	cluster client.Cluster // without an ID until it is created
	answers installAnswers

	retriedOrders     []client.Order                // as they were before
	hasUnfilledOrders bool                          // the run has failed for servers that were not created
	wantedSize        int                           // the servers that the cluster has once this run has succeeded
	account           client.Ref                    // has the given credentials; zero if none were given
	foreignNodes      map[string]client.ForeignNode // by server ID; set by findForeignNodes

	temporary        temporaryManager // zero unless a dry run has started one
	manager          client.Version   // says what earlier releases lack
	filesHaveAccount bool
	askedForToken    bool           // the user has answered the prompt about the token in the cluster
	addons           []client.Addon // set by readHealth
	retriedAddonsAt  time.Time
}

// Run runs up for a cluster. If cluster is "", it takes the manager's only cluster, or creates one.
func Run(ctx context.Context, env Env, cluster string, flags Flags) error {
	u := &upRun{Env: env, flags: flags, cluster: client.Cluster{Name: cluster}}
	if err := u.checkFlags(); err != nil {
		return err
	}
	if flags.PrintFile {
		return u.printFile()
	}
	if err := u.readFiles(ctx); err != nil {
		return err
	}
	defer u.temporary.remove()
	return u.run(ctx)
}

func (o *Flags) namesServers() bool { return len(o.Servers)+len(o.ControlPlanes) > 0 }

func (o *Flags) addsServers() bool { return o.namesServers() || o.Cloud.isSet() }

// checkFlags refuses mistakes that show without a manager.
func (u *upRun) checkFlags() (err error) {
	if u.Token != "" && !strings.HasPrefix(u.Token, "tm_") {
		return &term.UsageError{Text: "up: --token expects a manager API token, which begins with tm_", Hint: "pass a Cloud project token with HCLOUD_TOKEN or --token-stdin"}
	}
	if u.answers, err = parseInstallAnswers(u.flags.Answers); err != nil {
		return err
	}
	if err := u.checkCloudFlags(); err != nil {
		return err
	}
	if err := u.resolveSetup(); err != nil {
		return err
	}
	if err := term.ValidateMaxMonthly("up", u.flags.MaxMonthly); err != nil {
		return err
	}
	if err := fleet.CheckName("cluster", cmp.Or(u.cluster.Name, defaultClusterName)); err != nil {
		return err
	}
	return fleet.DiskPolicy(u.flags.DiskPolicy).Check()
}

// checkAnswersForNewManager lists everything that a script must add, before a manager is started for nothing.
func (u *upRun) checkAnswersForNewManager() error {
	if u.IsInteractive() {
		return nil
	}
	var problems []error
	if !u.filesHaveAccount {
		problems = append(problems, u.checkCredentialsGiven())
	}
	if !u.flags.addsServers() && u.flags.Files == nil {
		problems = append(problems, missingServers())
	}
	if !u.flags.Yes && !u.flags.DryRun {
		problems = append(problems, missingConfirmation(u.flags.Cloud.isSet() || u.flags.Files != nil))
	}
	return errors.Join(problems...)
}

func missingAnswer(what, hint string) error {
	return &term.UsageError{Text: "up: there is no terminal to prompt for " + what, Hint: hint}
}

func missingServers() error {
	return missingAnswer("the servers", "add --servers NAME,NAME or --servers all. For new Cloud servers, add --type, --location and --count")
}

func missingConfirmation(orders bool) error {
	effect := "restart"
	if orders {
		effect = "be ordered"
	}
	return fleet.Errorf(fleet.Refused, "up: servers will %s: confirmation required, but there is no terminal", effect).WithHint("add --yes to confirm")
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
	if u.manager, err = u.client.Version(ctx); err != nil {
		return err
	}
	if u.flags.Files != nil {
		if err := u.applyFiles(ctx); err != nil || u.flags.DryRun {
			return err
		}
	}
	clusters, err := u.client.Clusters(ctx)
	if err != nil {
		return err
	}
	if u.cluster.Name == "" && len(clusters.Items) > 1 {
		return u.listClusters(clusters)
	}
	u.cluster = chooseCluster(clusters.Items, u.cluster.Name)
	if err := u.checkSetup(ctx); err != nil {
		return err
	}

	w, err := u.planWork(ctx)
	if err != nil {
		return err
	}
	if u.flags.DryRun {
		return u.printDryRun(ctx, w)
	}
	installs, err := u.startInstalls(ctx, w)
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
		u.Notef("waiting for another talos-manager up on this machine; it may need input")
		err = wait.Until(ctx, "another up", lockPollInterval, func(context.Context) (bool, error) { return lock.TryLock() })
	}
	if err != nil {
		return nil, err
	}
	return func() { lock.Close() }, nil
}

// tryUpLock returns the lock, which is not acquired if another run holds it.
func tryUpLock() (*flock.Flock, error) {
	file, err := contexts.Path()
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
	if s := u.flags.Setup; u.flags.addsServers() || s.wantsResources() || s.hasClusterSetup() {
		names := lists.Map(all.Items, func(c client.Cluster) string { return c.Name })
		return &term.UsageError{Text: "up: specify a cluster: " + term.SummarizeNames(names), Hint: u.CommandLineWith("CLUSTER")}
	}
	defer u.Notef("To continue with one of them, or create a new one: talos-manager up CLUSTER")
	return u.ShowClusters(all)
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
	if missing := u.missingControlPlanes(); missing != nil && isComplete(h) {
		return errors.Join(u.Print(u.cluster, func(t *term.Table) { u.WriteHealth(t, h) }), missing, err)
	}
	if !isComplete(h) {
		problem := fmt.Errorf("cluster %s is not healthy:\n  %s", u.cluster.Name, strings.Join(healthProblems(h), "\n  "))
		return errors.Join(u.Print(u.cluster, func(t *term.Table) { u.WriteHealth(t, h) }), problem, err)
	}
	if err != nil {
		return err
	}

	defer u.noteAddonWarnings()
	defer u.noteWhyNoPodStarts(h.Kubernetes)
	return u.Print(u.cluster, func(t *term.Table) {
		state := "healthy"
		if len(h.Kubernetes.Awaits) > 0 {
			state = "installed"
		}
		fmt.Fprintf(t, "Cluster %s is %s: %s, Kubernetes %s.\n",
			u.cluster.Name, state, fleet.FormatCount(len(h.Nodes), "node"), term.StripControlChars(h.Kubernetes.Version))
		if len(u.addons) > 0 && len(h.Kubernetes.Awaits) == 0 {
			names := lists.Map(u.addons, func(a client.Addon) string { return a.Name })
			fmt.Fprintf(t, "Its add-ons are ready: %s.\n", term.StripControlChars(strings.Join(names, ", ")))
		}
		fmt.Fprintf(t, "  use it\t%s get nodes\n", kubectl)
		fmt.Fprintf(t, "  open the console\t%s\n", u.client.URL())
		fmt.Fprintf(t, "  add servers\t%s\n", u.commandForMoreServers(ctx, len(h.Nodes)))
		if u.cluster.Firewall {
			fmt.Fprintf(t, "  open ports\ttalos-manager firewall enable %s --port web\n", u.cluster.Name)
		}
		fmt.Fprintf(t, "  remove it\ttalos-manager down %s\n", u.cluster.Name)
		if u.local != nil {
			if _, err := os.Stat(u.local.PasswordFile()); err == nil { // the user may have deleted it
				fmt.Fprintf(t, "  admin password\t%s\n", u.local.PasswordFile())
			}
			fmt.Fprintf(t, "  move the manager\ttalos-manager move USER@SERVER --host NAME\n")
			fmt.Fprintf(t, "Until then, only this machine has the cluster's keys: back up the data directory, %s\n", u.local.DataDir)
		}
	})
}

func (u *upRun) noteWhyNoPodStarts(k client.KubernetesHealth) {
	if k.SchedulingWarning != "" {
		if containsAddon(u.addons, client.AddonCloudController) && u.cluster.Servers.Workers == 0 {
			k.SchedulingWarning = "load balancers have no targets, and " + k.SchedulingWarning
		}
		u.Notef("Warning: %s", term.StripControlChars(k.SchedulingWarning))
	}
	if len(k.Awaits) > 0 {
		u.Notef("Install your %s now. Until then, no ordinary pod can start.", term.StripControlChars(strings.Join(k.Awaits, " and ")))
	}
}

// missingControlPlanes returns an error if the cluster has fewer control planes than were ordered for it.
func (u *upRun) missingControlPlanes() error {
	has, wanted := u.cluster.Servers.ControlPlanes, 0
	switch spec := u.cluster.Spec; {
	case spec != nil:
		wanted = spec.ControlPlanes.Count
	case has == 2 && u.flags.Cloud.Count > 0 && u.manager.ClusterSpec: // --count never orders two
		wanted = 3
	}
	if has >= wanted {
		return nil
	}
	hint := fleet.Advicef("to order what is missing: %s", clusterspec.Command(u.cluster.Name, "--wait"))
	if clusterspec.IsValidCount(has) {
		hint = fleet.Advicef("%s\nTo stay at %d: %s", hint, has, clusterspec.Command(u.cluster.Name, "--count", strconv.Itoa(has)))
	}
	return fleet.Errorf(fleet.Refused, "cluster %s is not healthy: it has %d of its %d control planes", u.cluster.Name, has, wanted).
		WithHint("%s", hint)
}

func (u *upRun) commandForMoreServers(ctx context.Context, nodes int) string {
	if pools, _ := u.client.WorkerGroups(ctx, u.cluster.ID); len(pools.Items) > 0 { // without them, the other hints work too
		g := pools.Items[0]
		return fmt.Sprintf("talos-manager pool scale %s %s --count %d", u.cluster.Name, g.Name, g.Count+1)
	}
	f := u.flags.Cloud
	if spec := u.cluster.Spec; spec != nil && f.ServerType == "" {
		f.ServerType, f.Locations = spec.ControlPlanes.Type, spec.ControlPlanes.Locations
	}
	if f.ServerType == "" || len(f.Locations) == 0 {
		return "talos-manager up " + u.cluster.Name + " --servers NAME"
	}
	return fmt.Sprintf("talos-manager up %s --type %s --location %s --count %d", u.cluster.Name, f.ServerType, strings.Join(f.Locations, ","), nodes+1)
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
