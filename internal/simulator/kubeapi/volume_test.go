package kubeapi_test

import (
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A pod takes as long to stop as its preStop hook, and its volume stays attached a little longer.
func TestAVolumeStaysAttachedUntilItsPodHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		l.startWorkers(c, "w-1")
		_, err := c.CoreV1().PersistentVolumes().Create(t.Context(), &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "data"}, Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: "csi.hetzner.cloud", VolumeHandle: "1"}},
		}}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.CoreV1().PersistentVolumeClaims("default").Create(t.Context(), &corev1.PersistentVolumeClaim{
			ObjectMeta: metav1.ObjectMeta{Name: "data"}, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "data"},
		}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.CoreV1().Pods("default").Create(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "db"}, Spec: corev1.PodSpec{
			NodeName: "w-1", Volumes: []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}},
			Containers: []corev1.Container{{Name: "c", Image: "postgres", Lifecycle: &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 20}}}}},
		}}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}

		attached := func() int {
			all, err := c.StorageV1().VolumeAttachments().List(t.Context(), metav1.ListOptions{})
			if err != nil {
				t.Fatal(err)
			}
			return len(all.Items)
		}
		runs := func() bool {
			_, err := c.CoreV1().Pods("default").Get(t.Context(), "db", metav1.GetOptions{})
			return err == nil
		}
		l.eventually("the volume is attached", func() bool { return attached() == 1 })
		if err := evict(l, c, "db"); err != nil {
			t.Fatal(err)
		}
		if !runs() {
			t.Error("it stopped at once")
		}
		l.eventually("the pod has stopped", func() bool {
			if !runs() {
				return true
			}
			if attached() != 1 {
				t.Error("the volume went before its pod")
			}
			return false
		})
		l.eventually("the volume is free", func() bool { return attached() == 0 })
	})
}
