package patches

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Trial is a change of records that is written nowhere yet, and the servers whose machine configs it may change. What it would break
// is found out before it is written: see Layers.Write.
type Trial struct {
	by      *Layers
	what    string // is changed, for errors: "config base"
	before  *snapshot
	after   *snapshot
	servers []tried
	at      map[string]int // where each stands in servers, by id
	layers  []target       // layers among what is changed
	alone   bool           // errors name the one server by themselves
	final   bool           // it cannot be kept as a draft

	reformed []reformedLayer // the layers of a cluster that gets a new form

	nextInstall bool // nodes that run keep the config they have

	mu     sync.Mutex
	hiders map[string]*diff.Redactor // by cluster
	known  map[string][]byte         // how nodes have their volumes, by server; see volumes
}

// tried is a server as it is and as it would be: the same one where nothing of itself changes.
type tried struct{ was, is *fleet.Server }

// try begins a trial on the records as they are.
func (ls *Layers) try(now *snapshot, what string) *Trial {
	after := *now
	after.changes, after.clusters = map[layerKey]fleet.Contents{}, map[string]fleet.Cluster{}
	after.secrets = redact.FindNames(after.allContents)
	return &Trial{by: ls, what: what, before: now, after: &after, at: map[string]int{}}
}

// setLayer is a change of a layer.
func (t *Trial) setLayer(of target, c fleet.Contents) {
	t.after.changes[of.key()] = c
	t.layers = append(t.layers, of)
}

// setCluster is a change of a cluster's record.
func (t *Trial) setCluster(c fleet.Cluster) { t.after.clusters[c.ID] = c }

// setServer changes the assignment of a server.
func (t *Trial) setServer(was, is fleet.Server) { t.set(tried{&was, &is}) }

func (t *Trial) set(s tried) {
	if i, known := t.at[s.was.ID]; known {
		t.servers[i].is = s.is
		return
	}
	t.at[s.was.ID], t.servers = len(t.servers), append(t.servers, s)
}

// add has the servers that are chosen tried as they are: those that are in a cluster, and not only in a draft.
func (t *Trial) add(servers []fleet.Server, chosen func(s *fleet.Server) bool) {
	for i := range servers {
		s := &servers[i]
		if _, known := t.at[s.ID]; !known && s.Assignment.Assigned() && !s.Assignment.Draft && chosen(s) {
			t.set(tried{s, s})
		}
	}
}

func every(*fleet.Server) bool { return true }

// wouldBe are the servers as they would be.
func (t *Trial) wouldBe() []*fleet.Server {
	all := make([]*fleet.Server, len(t.servers))
	for i, s := range t.servers {
		all[i] = s.is
	}
	return all
}

// touch adds the assigned servers whose configs the changed layers and clusters are part of.
func (t *Trial) touch(ctx context.Context) error {
	servers, err := t.candidates(ctx)
	t.add(servers, t.touches)
	return err
}

// candidates reads the servers that a trial may touch, and few others.
func (t *Trial) candidates(ctx context.Context) ([]fleet.Server, error) {
	filter, clusters := store.ServerFilter{IncludeMissing: true}, map[string]bool{}
	for id := range t.after.clusters {
		clusters[id] = true
	}
	var alone []fleet.Server
	for _, of := range t.layers {
		switch of.scope {
		case fleet.ScopeConfig:
			return t.by.Store.Servers(ctx, filter)
		case fleet.ScopeServer:
			alone = append(alone, of.server)
		default:
			clusters[of.cluster.ID] = true
		}
	}

	for id := range clusters {
		filter.ClusterID = id
		all, err := t.by.Store.Servers(ctx, filter)
		if err != nil {
			return nil, err
		}
		alone = append(alone, all...)
	}
	return alone, nil
}

func (t *Trial) touches(s *fleet.Server) bool {
	c, _ := t.after.cluster(s.Assignment.ClusterID)
	if _, changed := t.after.clusters[c.ID]; changed {
		return true
	}
	return slices.ContainsFunc(t.layers, func(of target) bool { return of.holds(s, &c) })
}

// renderedAtOnce is how many configs renderAll holds at a time.
const renderedAtOnce = 256

func pointers(servers []fleet.Server) []*fleet.Server {
	all := make([]*fleet.Server, len(servers))
	for i := range servers {
		all[i] = &servers[i]
	}
	return all
}

// renderAll makes and judges the configs of many servers, on all cores, and gives them one after the other.
func (r *Renderer) renderAll(ctx context.Context, n *snapshot, servers []*fleet.Server) iter.Seq2[int, outcome] {
	return func(yield func(int, outcome) bool) {
		first := 0
		for some := range slices.Chunk(servers, renderedAtOnce) {
			out := make([]outcome, len(some))
			each(len(some), func(i int) {
				if out[i].err = ctx.Err(); out[i].err == nil {
					out[i] = n.judge(ctx, r, some[i])
				}
			})
			for i, o := range out {
				if !yield(first+i, o) {
					return
				}
			}
			first += len(some)
		}
	}
}

// each runs f for 0 to n-1 on all cores.
func each(n int, f func(i int)) {
	var next atomic.Int64
	var wait sync.WaitGroup
	for range min(n, runtime.GOMAXPROCS(0)) {
		wait.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				f(int(i))
			}
		})
	}
	wait.Wait()
}

// Check renders every server that a trial touches, and says which it would break: nil if none. A server that is
// broken already, and not more so by this change, does not count.
func (t *Trial) Check(ctx context.Context) error {
	var broken findings
	var refused []tried
	for i, o := range t.by.Renderer.renderAll(ctx, t.after, t.wouldBe()) {
		s := t.servers[i]
		if o.err == nil {
			if err := t.survives(ctx, s, o.YAML); err != nil {
				broken.add(s, err)
			} else if t.newRefusal(ctx, s, o.refusals) != nil {
				refused = append(refused, s)
			}
			continue
		}
		if fleet.KindOf(o.err) != fleet.Invalid {
			return o.err
		}
		before, err := t.brokenBefore(ctx, s, o.err)
		if err != nil {
			return err
		}
		if !before {
			broken.add(s, o.err)
		}
	}

	if len(refused) > 0 && t.after.inHurry {
		return machineconfig.ErrNotDiagnosed // nodes are not asked while others wait
	}
	t.observeAgain(ctx, refused)
	for _, s := range refused {
		if err := t.newRefusal(ctx, s, t.after.judge(ctx, t.by.Renderer, s.is).refusals); err != nil {
			broken.add(s, err)
		}
	}
	if len(broken.servers) > 0 {
		return breaks(t, broken.servers, broken.errs)
	}
	if err := t.checkWantedKubernetes(ctx); err != nil {
		return err
	}
	return t.checkUnused(ctx)
}

// brokenBefore says that a server was broken already, and that nothing which changes is to blame now.
func (t *Trial) brokenBefore(ctx context.Context, s tried, now error) (bool, error) {
	if !s.was.Assignment.Assigned() || s.was.Assignment.Draft {
		return false, nil
	}
	made, err := t.before.compose(*s.was)
	if err == nil {
		_, err = t.before.render(ctx, t.by.Renderer, made.Input)
	}
	switch {
	case err == nil:
		return false, nil
	case errors.Is(err, machineconfig.ErrNotDiagnosed), ctx.Err() != nil:
		return false, err
	case err.Error() == now.Error():
		return true, nil
	case len(t.layers) == 0:
		return false, nil
	}
	return !slices.ContainsFunc(fleet.LocationsOf(now), func(p fleet.PatchLocation) bool {
		return slices.ContainsFunc(t.layers, func(of target) bool { return of.ref() == p.Layer })
	}), nil
}

// checkUnused tries the patches that no server uses on servers that are made up for them, so that a mistake shows
// when it is made.
func (t *Trial) checkUnused(ctx context.Context) error {
	for _, of := range t.layers {
		if err := t.checkExamples(ctx, of); err != nil {
			return err
		}
	}
	return nil
}

func (t *Trial) checkExamples(ctx context.Context, of target) error {
	contents := t.after.contents(of.scope, of.owner)
	for _, cluster := range t.clustersOf(&of) {
		of.cluster = cluster
		for _, s := range t.examples(of, contents) {
			c, err := t.by.renderExample(ctx, *t.after, of, s)
			if err == nil {
				continue
			}
			_, was := t.by.renderExample(ctx, *t.before, of, s)
			if unexplained := errors.Join(err, was); errors.Is(unexplained, machineconfig.ErrNotDiagnosed) || ctx.Err() != nil {
				return unexplained
			}
			if was != nil && was.Error() == err.Error() {
				continue // not by this change
			}
			return orDraft(t.hide(c, fleet.Errorf(fleet.KindOf(err), "%s: %w", of.what, t.explainKept(err))))
		}
	}
	return nil
}

// clustersOf lists the clusters that a layer is judged for: its own; of a config one of each Talos version, form and Kubernetes that it is used
// with. The zero cluster, which is of the newest Talos, stands for none.
func (t *Trial) clustersOf(of *target) []fleet.Cluster {
	if of.scope != fleet.ScopeConfig {
		c, _ := t.after.cluster(of.cluster.ID) // it may change, too
		return []fleet.Cluster{c}
	}
	used := map[string]fleet.Cluster{}
	add := func(c fleet.Cluster) { used[c.NextTalos()+" "+c.ConfigFormVersion()+" "+c.KubernetesVersion] = c }
	for _, id := range slices.Sorted(maps.Keys(t.after.Clusters)) {
		if c, _ := t.after.cluster(id); c.ConfigID == of.id {
			add(c)
		}
	}

	for i := range t.servers {
		s := t.servers[i].is
		if c, ok := t.after.cluster(s.Assignment.ClusterID); ok && of.holds(s, &c) {
			add(c)
		}
	}

	if len(used) == 0 {
		return []fleet.Cluster{{}}
	}
	var all []fleet.Cluster
	for _, version := range slices.Sorted(maps.Keys(used)) {
		all = append(all, used[version])
	}
	return all
}

func (ls *Layers) renderExample(ctx context.Context, n snapshot, of target, s fleet.Server) (fleet.Cluster, error) {
	made, err := ls.example(n, of, s)
	if err == nil {
		_, err = n.render(ctx, ls.Renderer, made.Input)
	}
	return made.Cluster, err
}

// examples makes up servers for what no server uses: for a layer without any, one of each role, and one for each
// patch with limits that no server meets.
func (t *Trial) examples(of target, c fleet.Contents) []fleet.Server {
	var used []*fleet.Server
	for i := range t.servers {
		s := t.servers[i].is
		if cluster, ok := t.after.cluster(s.Assignment.ClusterID); ok && of.holds(s, &cluster) {
			used = append(used, s)
		}
	}

	var out []fleet.Server
	if len(used) == 0 {
		roles := []fleet.Role{fleet.ControlPlane, fleet.Worker}
		if of.role != "" {
			roles = []fleet.Role{of.role}
		}
		for _, role := range roles {
			s := of.example(fleet.Patch{Role: role})
			out, used = append(out, s), append(used, &s)
		}
	}

	for _, p := range c.Patches {
		if !p.Off && !slices.ContainsFunc(used, func(s *fleet.Server) bool { return p.AppliesTo(s) }) {
			s := of.example(p)
			out, used = append(out, s), append(used, &s)
		}
	}
	return out
}

// example makes up a server that a patch is for.
func (of *target) example(p fleet.Patch) fleet.Server {
	s := fleet.Server{
		ID: "example", Name: "example", Provider: cmp.Or(p.Provider, fleet.HetznerRobot), ProviderID: "1", Product: "AX41-NVMe", Location: "FSN1-DC8",
		Architecture: cmp.Or(p.Architecture, fleet.AMD64), IPv4: "203.0.113.1", IPv6: "2001:db8::1", IPv6Net: "2001:db8::/64",
		Facts: fleet.Facts{
			UUID: "0a1b2c3d-4e5f-6071-8293-a4b5c6d7e8f9", Gateway: "203.0.113.254",
			NICs: []fleet.NIC{{Name: "eth0", MAC: "02:00:00:00:00:01", Up: true, Addresses: []string{"203.0.113.1/26"}}},
		},
		Assignment: fleet.Assignment{
			ClusterID: of.cluster.ID, Role: cmp.Or(p.Role, of.role, fleet.ControlPlane), PrivateIP: "10.0.0.1", InstallDisk: "eui.0000000000000000",
		},
	}
	if of.scope == fleet.ScopeServer {
		a := s.Assignment
		s = of.server
		s.Assignment = a
	}
	return s
}

// example composes the config of a made up server: in the layer's cluster, or in one that is made up too.
func (ls *Layers) example(n snapshot, of target, s fleet.Server) (made Made, err error) {
	if made.Cluster = of.cluster; made.Cluster.ID == "" {
		version := machineconfig.NewestTalos()
		made.Cluster = fleet.Cluster{
			ID: "example", Name: "example", Endpoint: "https://203.0.113.1:6443", TalosVersion: version, KubernetesVersion: machineconfig.DefaultKubernetes(),
			PrivateNetwork: "10.0.0.0/16",
		}
		if made.Cluster.Secrets, err = ls.exampleSecrets(&n, version); err != nil {
			return made, err
		}
	}

	n.vlan = 4000
	n.defaults = n.anyVariables()
	if of.scope == fleet.ScopeConfig {
		made.Config = fleet.Config{ID: of.owner, Name: of.name, Contents: n.contents(of.scope, of.owner)}
	}

	if made.Config.ID == "" && made.Cluster.ConfigID != "" {
		made.Config = n.Configs[made.Cluster.ConfigID]
	}
	err = n.fill(&made, s)
	if made.Input.InstallImage == "" {
		made.Input.InstallImage = n.factory.InstallerImage(n.images[""].schematic, made.Input.TalosVersion, "metal")
	}
	return made, err
}

// exampleSecrets are those of a cluster that there is, for the second it takes to make some. What is rendered with them
// is thrown away.
func (ls *Layers) exampleSecrets(n *snapshot, version string) ([]byte, error) {
	for _, id := range slices.Sorted(maps.Keys(n.Clusters)) {
		return n.Clusters[id].Secrets, nil
	}
	return ls.pretend.get(version)
}

// anyVariables collects own variables of all layers: whichever server will use a config may have them.
func (n *snapshot) anyVariables() map[string]string {
	all := map[string]string{}
	for _, l := range n.Layers("") {
		for name, value := range l.Variables {
			all[name] = cmp.Or(all[name], value)
		}
	}
	return all
}
