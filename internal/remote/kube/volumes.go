package kube

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/component-helpers/storage/ephemeral"
)

const (
	hetznerCSIDriver = "csi.hetzner.cloud"
	maxCloudVolumes  = 16 // of one server
)

// boundVolume is a PersistentVolume that has, or had, a claim.
type boundVolume struct {
	*corev1.PersistentVolume
	affinity *nodeaffinity.LazyErrorNodeSelector // nil if every node can use it
}

// volumeIndex holds volumes by their claim, as "namespace/name".
type volumeIndex map[string]*boundVolume

func (idx volumeIndex) add(claim string, pv *corev1.PersistentVolume) {
	if known := idx[claim]; known != nil && pv.Status.Phase == corev1.VolumeReleased {
		claim += " (released volume " + pv.Name + ")"
	} else if known != nil { // a new claim has the name of a deleted one, whose volume was retained
		idx[claim+" (released volume "+known.Name+")"] = known
	}
	idx[claim] = &boundVolume{PersistentVolume: pv}
	if a := pv.Spec.NodeAffinity; a != nil && a.Required != nil {
		idx[claim].affinity = nodeaffinity.NewLazyErrorNodeSelector(a.Required)
	}
}

func (v *boundVolume) isReachableFrom(n *corev1.Node) bool {
	if v.affinity == nil {
		return true
	}
	matches, _ := v.affinity.Match(n) // a term that does not parse matches nothing
	return matches
}

func (v *boundVolume) isCloudVolume() bool {
	return v.Spec.CSI != nil && v.Spec.CSI.Driver == hetznerCSIDriver
}

// liesOn reports whether the volume's data is on the disks of a node. Each CSI driver has its own label for a node's name, and
// the Node object may be deleted already, so any value of the affinity counts. It cannot see storage that keeps its own
// record of where data is, such as Longhorn or Ceph.
func (v *boundVolume) liesOn(n *corev1.Node) bool {
	if v.affinity == nil {
		return false
	}
	for _, term := range v.Spec.NodeAffinity.Required.NodeSelectorTerms {
		for _, r := range slices.Concat(term.MatchExpressions, term.MatchFields) {
			if r.Operator == corev1.NodeSelectorOpIn && slices.Contains(r.Values, n.Name) {
				return true
			}
		}
	}
	isPath := v.Spec.Local != nil || v.Spec.HostPath != nil
	return isPath && v.isReachableFrom(n)
}

// claimsOf returns the pod's claims as "namespace/name", without ephemeral ones.
func claimsOf(p *corev1.Pod) (all []string) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			all = append(all, p.Namespace+"/"+v.PersistentVolumeClaim.ClaimName)
		}
	}
	return all
}

// volumesOf reads the volumes of some pods.
func (c *Cluster) volumesOf(ctx context.Context, pods []corev1.Pod) (volumeIndex, error) {
	volumes := volumeIndex{}
	for _, p := range pods {
		for _, v := range p.Spec.Volumes {
			name := ephemeral.VolumeClaimName(&p, &v)
			if v.PersistentVolumeClaim != nil {
				name = v.PersistentVolumeClaim.ClaimName
			}
			if hasClaim := v.PersistentVolumeClaim != nil || v.Ephemeral != nil; !hasClaim || volumes[p.Namespace+"/"+name] != nil {
				continue
			}
			claim, err := c.core.PersistentVolumeClaims(p.Namespace).Get(ctx, name, metav1.GetOptions{})
			if err == nil && claim.Spec.VolumeName != "" {
				var pv *corev1.PersistentVolume
				if pv, err = c.core.PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{}); err == nil {
					volumes.add(p.Namespace+"/"+name, pv)
				}
			}
			if err = c.wrapUnlessNotFound(ctx, err, "read the volume of claim "+p.Namespace+"/"+name); err != nil {
				return nil, err
			}
		}
	}
	return volumes, nil
}

// AttachedVolumes returns the sorted names of the PersistentVolumes that are attached to a node.
func (c *Cluster) AttachedVolumes(ctx context.Context, node string) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	l, err := c.storage.VolumeAttachments().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list attached volumes")
	}
	for _, a := range l.Items {
		if a.Spec.NodeName == node && a.Spec.Source.PersistentVolumeName != nil {
			names = append(names, *a.Spec.Source.PersistentVolumeName)
		}
	}
	slices.Sort(names)
	return names, nil
}

// UnusedAttachedVolumes lists the volumes that are attached to a node but no longer used by its pods. If the node goes down with
// them, other nodes cannot attach them for a long time.
func (c *Cluster) UnusedAttachedVolumes(ctx context.Context, node string) ([]string, error) {
	names, err := c.AttachedVolumes(ctx, node)
	if err != nil || len(names) == 0 {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	pods, err := c.podsOn(ctx, node)
	if err != nil {
		return nil, err
	}
	volumes, err := c.volumesOf(ctx, pods)
	for _, volume := range volumes {
		names = slices.DeleteFunc(names, func(name string) bool { return name == volume.Name })
	}
	return names, err
}
