package gitops

import (
	"cmp"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
)

// completeFromBackups gives clusters the secrets and versions of their backups, unless their documents have some.
func (a *applier) completeFromBackups(docs []fleetfile.Cluster) {
	for _, b := range a.request.Backups {
		i := slices.IndexFunc(docs, func(doc fleetfile.Cluster) bool { return doc.Name == b.Cluster })
		if i < 0 {
			a.refuse(fleetfile.Position{}, fleet.Errorf(fleet.Invalid, "the backup is of cluster %q, which the files lack", b.Cluster).
				WithHint("add the file of that cluster. It must keep its name"))
			continue
		}
		doc := &docs[i]
		if _, isDefined := a.secrets[doc.Secrets.Secret]; doc.Secrets.Text == "" && !isDefined {
			doc.Secrets = fleetfile.Value{Text: b.Secrets}
		}
		if _, exists := a.findCluster(doc.Name); !exists {
			completeVersions(doc, b)
		}
	}
}

func completeVersions(doc *fleetfile.Cluster, b client.BackupIdentity) {
	if doc.TalosVersion == "" || manage.MeetsVersion(b.TalosVersion, doc.TalosVersion) {
		doc.TalosVersion, doc.ConfigForm = b.TalosVersion, cmp.Or(doc.ConfigForm, b.ConfigVersion)
	}
	doc.KubernetesVersion = cmp.Or(doc.KubernetesVersion, b.KubernetesVersion)
	if b.Issuer != doc.Endpoint && !fleet.IsNewerMinor("v1.14.0", fleet.ReleaseTag(cmp.Or(doc.ConfigForm, doc.TalosVersion))) {
		doc.Issuer = cmp.Or(doc.Issuer, b.Issuer)
	}
}
