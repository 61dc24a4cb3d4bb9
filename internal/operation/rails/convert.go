package rails

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/operation/gitops"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// defaultTalos is what the application installs without a setting. Its image has the talosctl of that minor version, which
	// decides the form of the machine configs.
	defaultTalos = "v1.10.4"
	defaultForm  = "v1.10"
)

// existing holds the records that the manager has before the import.
type existing struct {
	*store.Records
	accounts []fleet.Account
	servers  map[serverKey]fleet.Server
	rules    []fleet.Rule
}

type serverKey struct {
	provider fleet.Provider
	number   string
}

func (s server) key() serverKey { return serverKey{s.provider(), fmt.Sprint(s.ID)} }

func loadExisting(ctx context.Context, st *store.Store) (e existing, err error) {
	var servers []fleet.Server
	var errs [4]error
	e.Records, errs[0] = st.Records(ctx, nil)
	e.accounts, errs[1] = st.Accounts(ctx)
	e.rules, errs[2] = st.Rules(ctx, "")
	servers, errs[3] = st.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})

	e.servers = map[serverKey]fleet.Server{}
	for _, s := range servers {
		if key := (serverKey{s.Provider, s.ProviderID}); s.MissingAt.IsZero() || e.servers[key].ID == "" { // it may have changed accounts
			e.servers[key] = s
		}
	}
	return e, errors.Join(errs[:]...)
}

// converter turns rows into documents for the records that the manager lacks.
type converter struct {
	gitops.Import
	db   *Database
	have existing

	// The names that rows have here, by their IDs.
	accounts, vSwitches, schematics, configs, clusters map[int64]string

	settings settings
	nodes    []node            // all that the application has, imported before or not
	titles   map[string]string // of documents in notes, by their source
	notes    []Note
}

func convert(db *Database, have existing) *converter {
	c := &converter{db: db, have: have, titles: map[string]string{}, Import: gitops.Import{Listings: map[string]provider.Listing{}, Version: have.Version}}
	for _, names := range []*map[int64]string{&c.accounts, &c.vSwitches, &c.schematics, &c.configs, &c.clusters} {
		*names = map[int64]string{}
	}
	if len(db.Settings) > 0 {
		c.settings = db.Settings[0]
	}
	if machineconfig.CheckTalosVersion(c.settings.Version) != nil {
		c.settings.Version = defaultTalos
	}

	c.findNodes()
	c.convertAccounts()
	c.matchClusters()
	c.convertSchematics()
	c.convertConfigs()
	c.convertClusters()
	c.convertServers()
	c.convertRules()
	return c
}

// header returns the header of a row's document.
func (c *converter) header(kind, name, table string, id int64) fleetfile.Header {
	h := rowHeader(name, table, id)
	c.titles[h.Source.File] = kind + " " + name
	return h
}

// note reports something that is not imported, or not as it was.
func (c *converter) note(format string, args ...any) *Note {
	c.notes = append(c.notes, Note{Text: fmt.Sprintf(format, args...)})
	return &c.notes[len(c.notes)-1]
}

// noteMissing reports a row that should be imported, and cannot be.
func (c *converter) noteMissing(format string, args ...any) *Note {
	n := c.note(format, args...)
	n.Missing = true
	return n
}

// matchClusters names the clusters. One with the secrets of a cluster here is that cluster, whatever it is called.
func (c *converter) matchClusters() {
	for _, row := range c.db.Clusters {
		if row.Secrets == "" {
			c.noteMissing("cluster %s is not imported: its secrets cannot be decrypted", row.Name)
			continue
		}
		if here, ok := c.findCluster(row); ok {
			c.clusters[row.ID] = here.Name
			continue
		}
		if _, err := c.have.FindCluster(row.Name); err == nil || slices.Contains(slices.Collect(maps.Values(c.clusters)), row.Name) {
			c.noteMissing("cluster %s is not imported: another cluster has that name, which its nodes depend on", row.Name)
			continue
		}
		c.clusters[row.ID] = row.Name
	}
}

func (c *converter) findCluster(row clusterRow) (fleet.Cluster, bool) {
	for _, here := range c.have.Clusters {
		if same, _ := machineconfig.SameCluster(here.Secrets, []byte(row.Secrets)); same { // the plan refuses broken secrets
			return here, true
		}
	}
	return fleet.Cluster{}, false
}

// isNewCluster reports whether the import creates a cluster.
func (c *converter) isNewCluster(id int64) bool {
	_, err := c.have.FindCluster(c.clusters[id])
	return c.clusters[id] != "" && err != nil
}

func (c *converter) convertClusters() {
	for _, row := range c.db.Clusters {
		if !c.isNewCluster(row.ID) {
			continue
		}
		doc := fleetfile.Cluster{
			Header: c.header("cluster", row.Name, "clusters", row.ID), Endpoint: row.Endpoint, Secrets: fleetfile.Value{Text: row.Secrets},
			TalosVersion: c.settings.Version, KubernetesVersion: c.kubernetesVersion(row.ID),
			VSwitch: c.vSwitches[row.VSwitchID], Schematic: c.schematics[c.settings.SchematicID],
		}
		hasNodes := slices.ContainsFunc(c.nodes, func(n node) bool { return n.ClusterID == row.ID })
		if hasNodes {
			c.Running = append(c.Running, row.Name)
		}
		if row.VSwitchID != 0 && doc.VSwitch == "" {
			c.note("cluster %s gets no vSwitch: the vSwitch's account is not imported", row.Name)
		}
		if hasNodes && fleet.IsNewerMinor(doc.TalosVersion, defaultForm) {
			doc.ConfigForm = defaultForm
		}
		c.Clusters = append(c.Clusters, doc)
	}
}

// kubernetesVersion guesses the version of a cluster until its nodes tell: the newest in their configs that Talos supports, or "".
func (c *converter) kubernetesVersion(clusterID int64) (newest string) {
	for _, n := range c.nodes {
		v := fleet.ReleaseTag(n.config.KubernetesVersion)
		if n.ClusterID == clusterID && machineconfig.CheckVersions(c.settings.Version, v) == nil && (newest == "" || fleet.IsOlder(newest, v)) {
			newest = v
		}
	}
	return newest
}

// convertRules switches the rules off: the application ran them once after an install, while ours change running nodes.
func (c *converter) convertRules() {
	rules := slices.Clone(c.have.rules)
	var ids []int64
	for _, row := range c.db.Rules {
		r := fleet.Rule{Match: row.Match}
		var labelsErr, taintsErr error
		r.Labels, labelsErr = fleet.ParseLabels(row.Labels)
		r.Taints, taintsErr = fleet.ParseTaints(row.Taints)
		i := slices.IndexFunc(c.have.rules, func(here fleet.Rule) bool { return isSameRule(here, r) })
		switch err := cmp.Or(labelsErr, taintsErr); {
		case err != nil:
			c.noteMissing("the rule for %q is not imported: %v", row.Match, err)
		case strings.Contains(row.Match, "="):
			c.noteMissing("the rule for %q is not imported: here a match with = selects by labels, not by name", row.Match)
		case i < 0:
			rules, ids = append(rules, r), append(ids, row.ID)
		default:
			here := c.have.rules[i]
			c.noteName("rule", here.Name, here.Name, false, maps.Equal(here.Labels, r.Labels) && slices.Equal(here.Taints, r.Taints))
		}
	}

	for i, r := range fleet.NameRules(rules)[len(c.have.rules):] {
		doc := fleetfile.Rule{Header: c.header("rule", r.Name, "label_and_taint_rules", ids[i]), Match: r.Match, Labels: r.Labels, Off: true}
		for _, t := range r.Taints {
			doc.Taints = append(doc.Taints, t.String())
		}
		c.Rules = append(c.Rules, doc)
	}
}

// isSameRule reports whether a rule here stands for r. A person may have changed its values since an earlier import.
func isSameRule(here, r fleet.Rule) bool {
	sharesLabel := slices.ContainsFunc(slices.Collect(maps.Keys(r.Labels)), func(key string) bool {
		_, ok := here.Labels[key]
		return ok
	})
	sharesTaint := slices.ContainsFunc(r.Taints, func(t fleet.Taint) bool {
		return slices.ContainsFunc(here.Taints, func(other fleet.Taint) bool { return other.Key == t.Key })
	})
	return here.Match == r.Match && (sharesLabel || sharesTaint)
}

// pickName returns the name of a config or schematic here, and whether it must be created. The record of that name is never changed.
// If it differs and the import needs the row, the row gets a name with a number.
func pickName(text string, taken map[int64]string, needed bool, compare func(name string) (exists, same bool)) (name string, create bool) {
	base := fleet.DNSLabel(text)
	for n := 1; ; n++ {
		if name = base; n > 1 {
			name = fmt.Sprintf("%s-%d", base, n)
		}
		if slices.Contains(slices.Collect(maps.Values(taken)), name) {
			continue
		}
		if exists, same := compare(name); !exists || same || !needed {
			return name, !exists
		}
	}
}
