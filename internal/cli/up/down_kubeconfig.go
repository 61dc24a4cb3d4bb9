package up

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
	kubeconfig "k8s.io/client-go/tools/clientcmd/api"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// ownContexts are the contexts that up has added to one kubeconfig file for a cluster.
type ownContexts struct {
	path     string
	contexts []string
}

// findOwnContexts matches both the names that up chooses and the cluster's CA, because another cluster may have the name.
func findOwnContexts(c client.Cluster) (all []ownContexts) {
	paths := filepath.SplitList(os.Getenv("KUBECONFIG"))
	if home, err := os.UserHomeDir(); err == nil && (len(paths) == 0 || paths[0] == "") {
		paths = append(paths, filepath.Join(home, ".kube", "config"))
	}
	isOwnCA := func(ca string) bool {
		return slices.Contains(c.Authorities, ca) || slices.Contains(c.FormerAuthorities, ca)
	}

	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		config, err := clientcmd.LoadFromFile(path)
		if err != nil { // kubectl cannot use it either
			continue
		}
		file := ownContexts{path: path}
		for _, name := range slices.Sorted(maps.Keys(config.Contexts)) {
			cluster := config.Clusters[config.Contexts[name].Cluster]
			if cluster != nil && isContextNameOf(c.Name, name) &&
				slices.ContainsFunc(fleet.CertificateFingerprints(cluster.CertificateAuthorityData), isOwnCA) {
				file.contexts = append(file.contexts, name)
			}
		}
		if len(file.contexts) > 0 {
			all = append(all, file)
		}
	}
	return all
}

// isContextNameOf reports whether name is admin@CLUSTER or admin@CLUSTER-N; see renameKubeconfig.
func isContextNameOf(cluster, name string) bool {
	return name == "admin@"+cluster || strings.TrimRight(name, "0123456789") == "admin@"+cluster+"-"
}

// remove deletes the contexts, with their clusters and users unless another context uses them.
func (file ownContexts) remove() error {
	config, err := clientcmd.LoadFromFile(file.path)
	if err != nil {
		return err
	}
	unusedClusters, unusedUsers := map[string]bool{}, map[string]bool{}
	for name, c := range config.Contexts {
		if slices.Contains(file.contexts, name) {
			unusedClusters[c.Cluster], unusedUsers[c.AuthInfo] = true, true
			delete(config.Contexts, name)
		}
	}
	for _, c := range config.Contexts {
		delete(unusedClusters, c.Cluster)
		delete(unusedUsers, c.AuthInfo)
	}
	for name := range unusedClusters {
		delete(config.Clusters, name)
	}
	for name := range unusedUsers {
		delete(config.AuthInfos, name)
	}
	if slices.Contains(file.contexts, config.CurrentContext) {
		config.CurrentContext = "" // the next kubectl command must not reach another cluster by surprise
	}
	return file.save(config)
}

func (file ownContexts) save(config *kubeconfig.Config) error {
	text, err := clientcmd.Write(*config)
	if err != nil {
		return err
	}
	return creds.SavePrivateFile(file.path, text, true)
}

// removeOwnContexts needs the lock of up, and a cluster with its Authorities.
func (env Env) removeOwnContexts(c client.Cluster) error {
	for _, file := range findOwnContexts(c) {
		if err := file.remove(); err != nil {
			return fmt.Errorf("remove the kubectl context of the destroyed cluster %s: %w", c.Name, err)
		}
		env.Notef("Removed context %s from %s.", strings.Join(file.contexts, ", "), file.path)
	}
	return nil
}

// The manager may delete the record while no down is running. A removal note, stored beside the context file, then tells
// the next run which CAs the cluster had, and that its name is not a typo.

func (d *downRun) removalNotePath(name string) (string, error) {
	file, err := contexts.Path()
	manager := d.client.URL()
	if d.local != nil { // its port can change
		manager = d.local.DataDir
	}
	return filepath.Join(filepath.Dir(file), "removed", fmt.Sprintf("%.8x.json", sha256.Sum256([]byte(manager+" "+name)))), err
}

// saveRemovalNote only warns if it fails, because a run that is not interrupted needs no note.
func (d *downRun) saveRemovalNote(c client.Cluster) {
	text, _ := json.Marshal(client.Cluster{Name: c.Name, Authorities: c.Authorities, FormerAuthorities: c.FormerAuthorities})
	path, err := d.removalNotePath(c.Name)
	if err == nil {
		if err = os.MkdirAll(filepath.Dir(path), 0o700); err == nil {
			err = atomicfile.Write(path, text, 0o600)
		}
	}
	if err != nil && len(findOwnContexts(c)) > 0 {
		d.Notef("warning: if this command is interrupted, remove the kubectl context yourself: %v", err)
	}
}

// finishEarlierRun returns notFound unless down has removed the cluster.
func (d *downRun) finishEarlierRun(ctx context.Context, name string, notFound error) error {
	path, err := d.removalNotePath(name)
	if err != nil {
		return notFound
	}
	if text, err := os.ReadFile(path); err != nil || json.Unmarshal(text, &d.cluster) != nil {
		return notFound
	}
	d.Notef("Cluster %s is already removed. To see what is still billed: talos-manager orphan list", name)
	if err := d.removeContextsOnce(ctx); err != nil || !d.DeleteVolumes {
		return err
	}
	return d.checkNoVolumesLeft(ctx, name)
}

// checkNoVolumesLeft keeps --delete-volumes from succeeding once no record says which volumes it means.
func (d *downRun) checkNoVolumesLeft(ctx context.Context, name string) error {
	all, err := d.client.Leftovers(ctx, client.LeftoverFilter{})
	volumes := lists.Filter(all.Items, func(l client.Leftover) bool { return l.Deletable && l.Kind == string(provider.Volume) })
	switch {
	case len(volumes) > 0:
		return fleet.Errorf(fleet.Refused, "no volume was deleted, because cluster %s has no record that lists its volumes", name).
			WithHint("delete each one by its name, such as: %s", fleet.Command("orphan delete", volumes[0].Name))
	case len(all.Problems) > 0:
		return fleet.Errorf(fleet.Unavailable, "cannot tell whether volumes remain: %s", all.Problems[0]).WithHint("try again")
	}
	return err
}

// dropSharedCAs keeps the kubectl contexts of a cluster that lives on in another record, as after a recovery.
func (d *downRun) dropSharedCAs(ctx context.Context) error {
	all, err := d.client.Clusters(ctx)
	for _, other := range all.Items {
		if other.ID != d.cluster.ID && other.Servers.ControlPlanes > 0 {
			if other, err = d.client.Cluster(ctx, other.ID); err != nil && !clierr.HasKind(err, client.NotFound) {
				return err
			}
			isShared := func(ca string) bool { return slices.Contains(other.Authorities, ca) }
			d.cluster.Authorities = slices.DeleteFunc(d.cluster.Authorities, isShared)
			d.cluster.FormerAuthorities, err = slices.DeleteFunc(d.cluster.FormerAuthorities, isShared), nil
		}
	}
	return err
}

// removeContextsOnce also clears the CAs from the note, because a cluster that is restored from a backup has them again.
func (d *downRun) removeContextsOnce(ctx context.Context) error {
	unlock, err := d.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := d.removeOwnContexts(d.cluster); err != nil {
		return err
	}
	d.saveRemovalNote(client.Cluster{Name: d.cluster.Name})
	return nil
}
