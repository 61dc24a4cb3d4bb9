package kube

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// This file corrects what an etcd snapshot says about servers and volumes that have changed since.

// CloudServerID returns the ID of the Hetzner Cloud server that the node names, or "".
func (n Node) CloudServerID() string {
	id, isCloud := strings.CutPrefix(n.ProviderID, cloudScheme+"://")
	if !isCloud || strings.HasPrefix(id, "bm-") {
		return ""
	}
	return id
}

// PurgeNode deletes a node with its pods and volume attachments. Its server must be deleted or off, because nothing
// waits for a kubelet. Otherwise Kubernetes would keep the volumes for six minutes, and forever if the name is reused.
func (c *Cluster) PurgeNode(ctx context.Context, name string) error {
	callCtx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	unmounted := []byte(`{"status": {"volumesInUse": null}}`)
	_, err := c.core.Nodes().Patch(callCtx, name, types.MergePatchType, unmounted, metav1.PatchOptions{}, "status")
	if err := c.wrapUnlessNotFound(callCtx, err, "release the volumes of node "+name); err != nil {
		return err
	}
	if err := c.DeleteNode(ctx, name); err != nil { // before the pods, which DaemonSets would create again
		return err
	}
	pods, err := c.podsOn(callCtx, name)
	if err != nil {
		return err
	}
	for _, p := range pods {
		if err := c.forceDeletePod(ctx, &p); err != nil {
			return err
		}
	}

	attachments, err := c.Attachments(ctx)
	if err != nil {
		return err
	}
	for _, a := range attachments {
		if a.Node != name {
			continue
		}
		if err := c.DeleteAttachment(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) forceDeletePod(ctx context.Context, p *corev1.Pod) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	options := metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: &metav1.Preconditions{UID: &p.UID}}
	err := c.core.Pods(p.Namespace).Delete(ctx, p.Name, options)
	if apierrors.IsConflict(err) { // a successor has its name
		return nil
	}
	return c.wrapUnlessNotFound(ctx, err, "delete pod "+p.Namespace+"/"+p.Name)
}

// Attachment is a VolumeAttachment.
type Attachment struct {
	Name, Node string
	VolumeID   string // at Hetzner; "" for another driver
	IsAttached bool   // the driver has reported that, and nobody has asked to detach it
}

// Attachments lists the VolumeAttachments of all drivers.
func (c *Cluster) Attachments(ctx context.Context) (all []Attachment, err error) {
	attachments, err := listAll[storagev1.VolumeAttachment](ctx, c, "/apis/storage.k8s.io/v1/volumeattachments")
	if len(attachments) == 0 {
		return nil, err
	}
	volumes, err := listAll[corev1.PersistentVolume](ctx, c, "/api/v1/persistentvolumes")
	ids := map[string]string{}
	for _, v := range volumes {
		if (&boundVolume{PersistentVolume: &v}).isCloudVolume() {
			ids[v.Name] = v.Spec.CSI.VolumeHandle
		}
	}
	for _, a := range attachments {
		out := Attachment{Name: a.Name, Node: a.Spec.NodeName, IsAttached: a.Status.Attached && a.DeletionTimestamp == nil}
		if name := a.Spec.Source.PersistentVolumeName; name != nil {
			out.VolumeID = ids[*name]
		}
		all = append(all, out)
	}
	return all, err
}

// DeleteAttachment has the driver detach a volume. Within a minute, Kubernetes attaches it again if a pod needs it.
func (c *Cluster) DeleteAttachment(ctx context.Context, a Attachment) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err := c.storage.VolumeAttachments().Delete(ctx, a.Name, metav1.DeleteOptions{})
	return c.wrapUnlessNotFound(ctx, err, "delete a volume attachment of node "+a.Node)
}

// LocalClaims lists the claims, as NAMESPACE/NAME, whose volumes lie on the disks of these nodes.
func (c *Cluster) LocalClaims(ctx context.Context, nodes []string) (claims []string, err error) {
	volumes, err := listAll[corev1.PersistentVolume](ctx, c, "/api/v1/persistentvolumes")
	index := volumeIndex{}
	for _, v := range volumes {
		if ref := v.Spec.ClaimRef; ref != nil && v.Status.Phase != corev1.VolumeReleased {
			index.add(ref.Namespace+"/"+ref.Name, &v)
		}
	}
	for claim, v := range index {
		liesOn := func(name string) bool {
			return v.liesOn(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}})
		}
		if slices.ContainsFunc(nodes, liesOn) {
			claims = append(claims, claim)
		}
	}
	slices.Sort(claims)
	return claims, err
}

// RunningAddons returns the sorted names of the add-ons whose workloads some manager has applied, and Helm has not taken over.
func (c *Cluster) RunningAddons(ctx context.Context) (names []string, err error) {
	for _, kind := range []string{"deployments", "daemonsets", "statefulsets"} {
		all, err := listAll[metav1.PartialObjectMetadata](ctx, c, "/apis/apps/v1/"+kind)
		if err != nil {
			return nil, err
		}
		for _, w := range all {
			if name := w.Annotations[ownerAnnotation]; name != "" && w.Annotations[helmReleaseAnnotation] == "" {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
