package up

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/client-go/discovery"
	"k8s.io/client-go/tools/clientcmd"
	kubeconfig "k8s.io/client-go/tools/clientcmd/api"

	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ensureKubeconfig adds the cluster to kubectl's file as its current context, unless a context opens it already. It returns the
// kubectl command for the cluster.
func (u *upRun) ensureKubeconfig(ctx context.Context) (kubectl string, err error) {
	unlock, err := u.lock(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	file, err := creds.PrepareConfigPath("KUBECONFIG", ".kube", "config")
	if err != nil {
		return "", err
	}
	files := append([]string{file}, filepath.SplitList(os.Getenv("KUBECONFIG"))...)
	existing, err := (&clientcmd.ClientConfigLoadingRules{Precedence: files}).Load()
	if err != nil {
		return "", fleet.Errorf(fleet.Invalid, "cluster %s is running, but its kubeconfig was not saved: %w", u.cluster.Name, err).
			WithHint("fix that file, or set KUBECONFIG to another one; then run this again")
	}

	switch name := findWorkingContext(existing, u.cluster.Endpoint); name {
	case "":
		return "kubectl", u.addKubeconfig(ctx, file, existing)
	case existing.CurrentContext:
		return "kubectl", nil
	default:
		return "kubectl --context " + term.QuoteForShell(name), nil
	}
}

// updateOwnContexts follows an endpoint change. It needs no new credentials, so it also works while the cluster is down.
// The caller holds the lock.
func (u *upRun) updateOwnContexts(ctx context.Context) error {
	if u.cluster.BootstrappedAt.IsZero() {
		return nil
	}
	cluster, err := u.client.Cluster(ctx, u.cluster.ID) // lists omit the CAs
	if err != nil {
		return err
	}
	for _, file := range findOwnContexts(cluster) {
		if updated, err := file.updateEndpoint(cluster.Endpoint); err != nil {
			u.Notef("warning: %s keeps the old endpoint: %v", file.path, err)
		} else if len(updated) > 0 {
			u.Notef("Updated context %s in %s: its endpoint is now %s.", strings.Join(updated, ", "), file.path, cluster.Endpoint)
		}
	}
	return nil
}

// updateEndpoint replaces the addresses that up wrote, and returns the contexts that changed.
func (file ownContexts) updateEndpoint(endpoint string) (updated []string, err error) {
	config, err := clientcmd.LoadFromFile(file.path)
	if err != nil {
		return nil, err
	}
	for name, entry := range config.Contexts {
		c := config.Clusters[entry.Cluster]
		isStale := c != nil && c.Server != endpoint && creds.IsFormerEndpoint(c)
		if isStale && slices.Contains(file.contexts, name) {
			creds.SetEndpoint(c, endpoint)
			updated = append(updated, name)
		}
	}
	if len(updated) == 0 {
		return nil, nil
	}
	return updated, file.save(config)
}

// findWorkingContext returns a context whose certificates the endpoint accepts, or "". The address alone proves nothing: an
// earlier cluster may have had it.
func findWorkingContext(all *kubeconfig.Config, endpoint string) string {
	for _, name := range slices.Compact(append([]string{all.CurrentContext}, slices.Sorted(maps.Keys(all.Contexts))...)) {
		config, err := clientcmd.NewNonInteractiveClientConfig(*all, name, &clientcmd.ConfigOverrides{}, nil).ClientConfig()
		if err != nil || config.Host != endpoint || len(config.CertData) == 0 {
			continue
		}
		config.Timeout = 5 * time.Second
		if c, err := discovery.NewDiscoveryClientForConfig(config); err == nil {
			if _, err := c.ServerVersion(); err == nil {
				return name
			}
		}
	}
	return ""
}

func (u *upRun) addKubeconfig(ctx context.Context, file string, existing *kubeconfig.Config) error {
	text, err := u.client.Kubeconfig(ctx, u.cluster.ID)
	if err != nil {
		return err
	}
	added, err := renameKubeconfig(text, existing, u.cluster.Name, u.cluster.FormerAuthorities)
	if err != nil {
		return err
	}
	if text, err = clientcmd.Write(*added); err != nil {
		return err
	}
	if text, err = creds.MergeWithFile(creds.MergeKubeconfig, file, text, true); err != nil { // the names are free or its own
		return err
	}
	if err := creds.SavePrivateFile(file, text, true); err != nil {
		return err
	}

	u.Notef("Added context %s to %s, as the current one.", added.CurrentContext, file)
	if before := existing.CurrentContext; before != "" && before != added.CurrentContext {
		u.Notef("To switch back: kubectl config use-context %s", term.StripControlChars(term.QuoteForShell(before)))
	}
	u.WarnIfEndpointDown(ctx, u.client, u.cluster.ID)
	return nil
}

// renameKubeconfig returns the current context of text under names that replace nothing of another cluster in existing: NAME and
// admin@NAME as Talos has them, else NAME-2 and so on. Entries for the same cluster only get new certificates and
// the current endpoint. formerCAs are the cluster's fingerprints before a CA rotation.
func renameKubeconfig(text []byte, existing *kubeconfig.Config, name string, formerCAs []string) (*kubeconfig.Config, error) {
	from, err := clientcmd.Load(text)
	if err != nil {
		return nil, err
	}
	if err := kubeconfig.MinifyConfig(from); err != nil {
		return nil, err
	}
	current := from.Contexts[from.CurrentContext]
	cluster, user := from.Clusters[current.Cluster], from.AuthInfos[current.AuthInfo]
	ownCAs := append(fleet.CertificateFingerprints(cluster.CertificateAuthorityData), formerCAs...)

	name = contexts.FirstUsableName(name, func(name string) bool {
		old, oldUser, oldContext := existing.Clusters[name], existing.AuthInfos["admin@"+name], existing.Contexts["admin@"+name]
		if old == nil {
			return oldUser == nil && oldContext == nil
		}
		return (old.Server == cluster.Server || creds.IsFormerEndpoint(old)) && (oldUser == nil || len(oldUser.ClientKeyData) > 0) &&
			(oldContext == nil || oldContext.Cluster == name && oldContext.AuthInfo == "admin@"+name) &&
			slices.ContainsFunc(fleet.CertificateFingerprints(old.CertificateAuthorityData), func(ca string) bool { return slices.Contains(ownCAs, ca) })
	})

	admin := "admin@" + name
	to := kubeconfig.NewConfig()
	to.CurrentContext, current.Cluster, current.AuthInfo = admin, name, admin
	to.Contexts[admin] = cmp.Or(existing.Contexts[admin], current)
	to.Clusters[name] = cmp.Or(existing.Clusters[name], cluster).DeepCopy()
	to.Clusters[name].CertificateAuthorityData = cluster.CertificateAuthorityData
	creds.SetEndpoint(to.Clusters[name], cluster.Server)
	to.AuthInfos[admin] = cmp.Or(existing.AuthInfos[admin], user).DeepCopy()
	to.AuthInfos[admin].ClientCertificateData, to.AuthInfos[admin].ClientKeyData = user.ClientCertificateData, user.ClientKeyData
	return to, nil
}
