package main

import (
	"fmt"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	volumehelpers "k8s.io/component-helpers/storage/volume"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// dataVolume is a Bound volume, and where its data is.
type dataVolume struct {
	corev1.PersistentVolume
	server    *world.Machine // nil for a Cloud volume
	partition string         // the GUID of the server's EPHEMERAL
}

// createLocalVolume offers an application a volume on a server's EPHEMERAL partition, unless it has one there.
func (a *applications) createLocalVolume(app string, m *world.Machine) {
	term := corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{
		{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{m.Name}},
	}}
	_, err := a.api.CoreV1().PersistentVolumes().Create(a.t.Context(), &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: app + "-" + m.Name, Labels: map[string]string{"app": app, "server": m.Name}},
		Spec: corev1.PersistentVolumeSpec{
			StorageClassName: "local", AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Capacity:               corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("10Gi")},
			PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/var/lib/" + app}},
			NodeAffinity: &corev1.VolumeNodeAffinity{
				Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}},
			},
		},
	}, metav1.CreateOptions{})
	if !apierrors.IsAlreadyExists(err) {
		a.must(err)
	}
}

// trackVolumes remembers the volumes that have become Bound.
func (a *applications) trackVolumes() {
	all, err := a.api.CoreV1().PersistentVolumes().List(a.t.Context(), metav1.ListOptions{})
	a.must(err)
	for _, pv := range all.Items {
		if _, isKnown := a.volumes[pv.UID]; isKnown || pv.Status.Phase != corev1.VolumeBound {
			continue
		}
		v := dataVolume{PersistentVolume: pv}
		if pv.Spec.Local != nil {
			v.server = a.machines(pv.Labels["server"])[0]
			v.partition = ephemeralGUID(v.server)
		}
		a.volumes[pv.UID] = v
	}
}

// checkVolumes reports the volumes that are lost without a fault or the user's choice. It gives up all lost volumes.
func (a *applications) checkVolumes() {
	for _, v := range a.volumes {
		loss := a.describeLoss(v)
		if loss == "" {
			continue
		}
		if v.server == nil || !a.isFaulty(v.server.Name) {
			a.report(volumesSurvive, v.Spec.ClaimRef.Name, "%s", loss)
		}
		a.giveUp(v)
	}
}

// describeLoss returns why no pod can get a volume's data, or "".
func (a *applications) describeLoss(v dataVolume) string {
	isIt := func(other schema.Volume) bool { return other.Name == v.Name }
	switch {
	case v.server == nil && !slices.ContainsFunc(a.sim.Cloud.Volumes(a.token), isIt):
		return "its Cloud volume was deleted"
	case v.server != nil && a.isDeleted(v.server):
		return v.server.Name + " was deleted"
	case v.server != nil && ephemeralGUID(v.server) != v.partition:
		return v.server.Name + " was wiped"
	}
	nodes, err := a.api.CoreV1().Nodes().List(a.t.Context(), metav1.ListOptions{})
	a.must(err)
	for _, n := range nodes.Items {
		if len(a.machines(n.Name)) > 0 && volumehelpers.CheckNodeAffinity(&v.PersistentVolume, n.Labels) == nil {
			return ""
		}
	}
	return "no node can use it"
}

// detachFromDeletedServers saves the six minutes for which Kubernetes leaves a volume to a node that did not release it.
func (a *applications) detachFromDeletedServers() {
	attachments := a.api.StorageV1().VolumeAttachments()
	all, err := attachments.List(a.t.Context(), metav1.ListOptions{})
	a.must(err)
	for _, attachment := range all.Items {
		if node := attachment.Spec.NodeName; len(a.machines(node)) == 0 && attachment.DeletionTimestamp == nil {
			a.note("the user deletes the VolumeAttachment of %s", node)
			a.mustUnlessGone(attachments.Delete(a.t.Context(), attachment.Name, metav1.DeleteOptions{}))
		}
	}
}

func (a *applications) mustUnlessGone(err error) {
	if a.t.Helper(); !apierrors.IsNotFound(err) {
		a.must(err)
	}
}

// giveUp deletes a volume with its claim and its pods, and waits until it is gone.
func (a *applications) giveUp(v dataVolume) {
	ctx, core, claim := a.t.Context(), a.api.CoreV1(), v.Spec.ClaimRef.Name
	a.note("the user gives up the claim %s", claim)
	delete(a.volumes, v.UID)
	a.must(core.PersistentVolumeClaims(appsNamespace).Delete(ctx, claim, metav1.DeleteOptions{}))
	if v.server != nil {
		a.must(core.PersistentVolumes().Delete(ctx, v.Name, metav1.DeleteOptions{}))
	} else {
		a.allow(1, "volume "+v.Name, deleted) // by the CSI driver
	}

	isItsClaim := func(volume corev1.Volume) bool {
		return volume.PersistentVolumeClaim != nil && volume.PersistentVolumeClaim.ClaimName == claim
	}
	for _, p := range a.podsWhere("", func(p corev1.Pod) bool { return slices.ContainsFunc(p.Spec.Volumes, isItsClaim) }) {
		a.mustUnlessGone(core.Pods(appsNamespace).Delete(ctx, p.Name, *metav1.NewDeleteOptions(0)))
	}
	a.await(func() error {
		a.detachFromDeletedServers()
		if _, err := core.PersistentVolumes().Get(ctx, v.Name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("the volume %s still exists: %v", v.Name, err)
		}
		return nil
	})
}
