package kube_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// oldestRemoval is the last Kubernetes minor version whose API removals are ignored. The oldest Talos that we upgrade runs later versions.
const oldestRemoval = 28

func TestTheTableOfRemovedVersionsMatchesKubernetes(t *testing.T) {
	var want []kube.Removal
	for gvk, kind := range scheme.Scheme.AllKnownTypes() {
		o, ends := reflect.New(kind).Interface().(interface{ APILifecycleRemoved() (major, minor int) })
		if !ends || gvk.Group == "" || strings.HasSuffix(gvk.Kind, "List") {
			continue
		}
		if major, minor := o.APILifecycleRemoved(); major == 1 && minor > oldestRemoval {
			want = append(want, kube.Removal{Version: gvk.GroupVersion().String(), Kind: gvk.Kind, Minor: minor})
		}
	}
	slices.SortFunc(want, func(a, b kube.Removal) int {
		return strings.Compare(fmt.Sprint(a.Minor, a.Version, a.Kind), fmt.Sprint(b.Minor, b.Version, b.Kind))
	})
	if got := kube.Removals(); !slices.Equal(got, want) {
		var text strings.Builder
		for _, r := range want {
			fmt.Fprintf(&text, "\t{%q, %q, %d},\n", r.Version, r.Kind, r.Minor)
		}
		t.Errorf("the table is to be\n%s", text.String())
	}
}

// An object counts if a client writes it through a removed version, regardless of the version that stores it.
func TestUsersOfRemovedVersionsAreFound(t *testing.T) {
	l := newRealLab(t)
	scaler := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "default", Name: name} }
	if _, err := l.admin.AutoscalingV1().HorizontalPodAutoscalers("default").Create(l.Context(), &autoscalingv1.HorizontalPodAutoscaler{
		ObjectMeta: scaler("old"), Spec: autoscalingv1.HorizontalPodAutoscalerSpec{MaxReplicas: 2, ScaleTargetRef: autoscalingv1.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: "Deployment", Name: "shop"}},
	}, metav1.CreateOptions{FieldManager: "shop-deployer"}); err != nil {
		t.Fatal(err)
	}
	applied := scaler("applied")
	applied.Annotations = map[string]string{"kubectl.kubernetes.io/last-applied-configuration": `{"apiVersion":"autoscaling/v1","kind":"HorizontalPodAutoscaler"}`}
	for _, o := range []metav1.ObjectMeta{scaler("new"), applied} {
		if _, err := l.admin.AutoscalingV2().HorizontalPodAutoscalers("default").Create(l.Context(), &autoscalingv2.HorizontalPodAutoscaler{
			ObjectMeta: o, Spec: autoscalingv2.HorizontalPodAutoscalerSpec{MaxReplicas: 2, ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: "Deployment", Name: "shop"}},
		}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}

	ends := []kube.Removal{{Version: "autoscaling/v1", Kind: "HorizontalPodAutoscaler", Minor: 37}, {Version: "autoscaling/v0", Kind: "HorizontalPodAutoscaler", Minor: 37}}
	users, err := l.FindRemovedAPIUses(l.Context(), 36, 37, ends)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, u := range users {
		got = append(got, u.String()+" by "+u.Writer)
	}
	want := []string{"HorizontalPodAutoscaler default/applied (autoscaling/v1) by kubectl apply", "HorizontalPodAutoscaler default/old (autoscaling/v1) by shop-deployer"}
	if !slices.Equal(got, want) {
		t.Errorf("found %q", got)
	}
	if users, err := l.FindRemovedAPIUses(l.Context(), 37, 38, ends); err != nil || len(users) > 0 {
		t.Errorf("a minor later: %v, %v", users, err)
	}
}
