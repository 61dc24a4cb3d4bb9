package kube_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestObjectsThatStayPendingAreListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSimulatedLab(t)
		ctx, api, meta, create := t.Context(), l.admin.CoreV1(), metav1.ObjectMeta{Name: "app"}, metav1.CreateOptions{}
		_, podErr := api.Pods("default").Create(ctx, &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Name: "c", Image: "nginx"}},
		}}, create)
		_, claimErr := api.PersistentVolumeClaims("default").Create(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: meta}, create)
		_, serviceErr := api.Services("default").Create(ctx, &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{
			Type: corev1.ServiceTypeLoadBalancer, Ports: []corev1.ServicePort{{Port: 80}},
		}}, create)
		if err := errors.Join(podErr, claimErr, serviceErr); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)

		for age, want := range map[time.Duration][]string{
			5 * time.Minute:  nil,
			30 * time.Second: {"pod default/app", "pvc default/app", "service default/app"},
		} {
			list, err := l.ListPods(ctx, time.Now().Add(-age))
			if err != nil {
				t.Fatal(err)
			}
			ours := lists.Filter(list.Waiting, func(o fleet.WaitingObject) bool { return o.Namespace == "default" })
			if got := lists.Map(ours, fleet.WaitingObject.String); !slices.Equal(got, want) {
				t.Errorf("older than %s: got %q, want %q", age, got, want)
			}
		}
	})
}
