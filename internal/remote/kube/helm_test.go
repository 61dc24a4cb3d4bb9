package kube_test

import (
	_ "embed"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// helmRelease is the release that Helm 3.18.6 stored for a chart with a ConfigMap and a HorizontalPodAutoscaler of autoscaling/v1.
//
//go:embed testdata/helm-release.txt
var helmRelease []byte

// Helm compares the next release with the stored one, and fails if that uses a version that is no longer served.
func TestReleasesOfHelmWithRemovedVersionsAreFound(t *testing.T) {
	l := newRealLab(t)
	for name, status := range map[string]string{"sh.helm.release.v1.shop.v1": "superseded", "sh.helm.release.v1.shop.v2": "deployed"} {
		if _, err := l.admin.CoreV1().Secrets("default").Create(l.Context(), &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"owner": "helm", "name": "shop", "status": status}},
			Type:       "helm.sh/release.v1", Data: map[string][]byte{"release": helmRelease},
		}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		defer l.admin.CoreV1().Secrets("default").Delete(l.Context(), name, metav1.DeleteOptions{}) //nolint:errcheck // other tests look for users, too
	}
	users, err := l.FindRemovedAPIUses(l.Context(), 38, 39, []kube.Removal{{Version: "autoscaling/v1", Kind: "HorizontalPodAutoscaler", Minor: 39}})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, u := range users {
		if u.Name == "shop" {
			got = append(got, u.String()+" by "+u.Writer)
		}
	}
	if want := []string{"HorizontalPodAutoscaler default/shop (autoscaling/v1) by Helm release default/shop"}; !slices.Equal(got, want) {
		t.Errorf("found %q", got)
	}
}
