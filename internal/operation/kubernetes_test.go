package operation_test

import (
	"slices"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	talossecrets "github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"
	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
)

// A real Kubernetes API identifies a kubeconfig's user by name and groups, and rejects the kubeconfig once it has expired.
func TestAPersonsKubeconfigOpensARealAPI(t *testing.T) {
	t.Parallel()
	api := &kubetest.Server{}
	api.RequireStarted(t)
	t.Cleanup(api.Stop)
	text, err := machineconfig.QuickSecrets(operationtest.SmallTalos, time.Now().Add(-time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	var bundle talossecrets.Bundle
	if err := yaml.Unmarshal(text, &bundle); err != nil {
		t.Fatal(err)
	}
	ca := api.CA.ForTest(t)
	bundle.Certs.K8s = &x509.PEMEncodedCertificateAndKey{Crt: ca.CertPEM(), Key: ca.KeyPEM()}
	if text, err = yaml.Marshal(&bundle); err != nil {
		t.Fatal(err)
	}
	cluster := fleet.Cluster{Name: "prod", Endpoint: api.URL, TalosVersion: operationtest.SmallTalos, Secrets: text}
	who := func(lasts time.Duration) (*authenticationv1.SelfSubjectReview, error) {
		config, err := machineconfig.UserKubeconfig(&cluster, "anna", []string{"developers"}, lasts)
		if err != nil {
			t.Fatal(err)
		}
		rest, err := clientcmd.RESTConfigFromKubeConfig(config)
		if err != nil {
			t.Fatal(err)
		}
		k, err := kubernetes.NewForConfig(rest)
		if err != nil {
			t.Fatal(err)
		}
		return k.AuthenticationV1().SelfSubjectReviews().Create(t.Context(), &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{})
	}
	identity, err := who(time.Hour)
	if err != nil || identity.Status.UserInfo.Username != "anna" || !slices.Contains(identity.Status.UserInfo.Groups, "developers") {
		t.Errorf("it is %+v, %v", identity, err)
	}
	if identity, err := who(-30 * time.Second); err == nil {
		t.Errorf("after its end, it is %+v", identity)
	}
}
