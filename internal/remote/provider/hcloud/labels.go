package hcloud

import (
	"context"
	"maps"
	"strconv"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// revisionLabelPrefix is followed by the account's ID, because several managers may share a project and an SSH key.
const revisionLabelPrefix = "talos-manager-revision-"

// Revision implements provider.CloudDriver. It reads all labelled keys, because the manager's key may have changed.
func (d *Driver) Revision(ctx context.Context, accountID string) (highest int64, err error) {
	label := revisionLabelPrefix + accountID
	keys, err := d.api.SSHKey.AllWithOpts(ctx, hcloud.SSHKeyListOpts{ListOpts: hcloud.ListOpts{LabelSelector: label, PerPage: pageSize}})
	for _, key := range keys {
		if n, err := strconv.ParseInt(key.Labels[label], 10, 64); err == nil {
			highest = max(highest, n)
		}
	}
	return highest, d.wrapError(ctx, err, "read the revision label")
}

// SetRevision implements provider.CloudDriver.
func (d *Driver) SetRevision(ctx context.Context, accountID string, key ssh.PublicKey, revision int64) error {
	ours, err := d.ensureKey(ctx, provider.KeyName, key)
	if err != nil {
		return err
	}
	labels := withLabel(ours.Labels, revisionLabelPrefix+accountID, strconv.FormatInt(revision, 10))
	_, _, err = d.api.SSHKey.Update(ctx, ours, hcloud.SSHKeyUpdateOpts{Labels: labels})
	return d.wrapError(ctx, err, "write the revision label")
}

// SetManager implements provider.CloudDriver.
func (d *Driver) SetManager(ctx context.Context, id, manager string) error {
	s, err := d.getServer(ctx, id)
	if err != nil || s.Labels[provider.ManagerLabel] == manager {
		return err
	}
	return d.retryWhileLocked(ctx, func() error {
		_, _, err := d.api.Server.Update(ctx, s, hcloud.ServerUpdateOpts{Labels: withLabel(s.Labels, provider.ManagerLabel, manager)})
		return d.wrapError(ctx, err, "label server %s", s.Name)
	})
}

// withLabel returns the labels for an update, which replaces all of them.
func withLabel(labels map[string]string, name, value string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, labels)
	all[name] = value
	return all
}
