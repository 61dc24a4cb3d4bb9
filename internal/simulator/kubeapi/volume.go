package kubeapi

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// syncVolumeAttachments attaches pods' volumes to their nodes. It detaches a volume at the first tick after its last pod has gone.
func (c *cluster) syncVolumeAttachments(ticked bool) {
	used := map[string]*storagev1.VolumeAttachment{}
	for _, p := range listTyped[*corev1.Pod](c, pods, "") {
		if p.Spec.NodeName == "" || isPodFinished(p) {
			continue
		}
		for _, volume := range csiVolumeNames(c, p) {
			name := "csi-" + md5Hex(volume+p.Spec.NodeName)
			used[name] = &storagev1.VolumeAttachment{
				ObjectMeta: metav1.ObjectMeta{Name: name},
				Spec:       storagev1.VolumeAttachmentSpec{Attacher: "csi.hetzner.cloud", NodeName: p.Spec.NodeName, Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: &volume}},
				Status:     storagev1.VolumeAttachmentStatus{Attached: true},
			}
		}
	}

	isAttached := map[string]bool{}
	for _, a := range listTyped[*storagev1.VolumeAttachment](c, attachments, "") {
		if used[a.Name] == nil && ticked {
			c.remove(attachments, "", a.Name)
		} else if volume := a.Spec.Source.PersistentVolumeName; volume != nil {
			isAttached[*volume] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(used)) {
		if volume := *used[name].Spec.Source.PersistentVolumeName; !isAttached[volume] { // it has one node at a time
			isAttached[volume] = true
			c.create(attachments, used[name])
		}
	}
}

// csiVolumeNames returns the names of a pod's CSI volumes. Local volumes are never attached.
func csiVolumeNames(c *cluster, p *corev1.Pod) (names []string) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		claim, ok := getTyped[*corev1.PersistentVolumeClaim](c, claims, p.Namespace, v.PersistentVolumeClaim.ClaimName)
		if !ok {
			continue
		}
		if volume, ok := getTyped[*corev1.PersistentVolume](c, volumes, "", claim.Spec.VolumeName); ok && volume.Spec.CSI != nil {
			names = append(names, volume.Name)
		}
	}
	return names
}
