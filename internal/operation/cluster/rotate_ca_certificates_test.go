package cluster_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
)

// issueToReader returns a reader's certificate, and its CAs, itself and its key in base64.
func issueToReader(t *testing.T, l *operationtest.Lab, api string) (client.Certificate, []any) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(rand.Reader)
	publicDER, _ := x509.MarshalPKIXPublicKey(public)
	privateDER, _ := x509.MarshalPKCS8PrivateKey(private)
	ctx := rights.WithCaller(t.Context(), &rights.Caller{Person: "bob", Rights: rights.Set{{Level: rights.Level{Role: rights.Reader, Secrets: true}}}})
	cert, err := l.Manager.IssueCertificate(ctx, "prod", client.NewCertificate{Opens: api, PublicKey: string(kubetest.EncodePEM("PUBLIC KEY", publicDER))})
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.StdEncoding.EncodeToString
	return cert, []any{encode([]byte(cert.Authorities)), encode([]byte(cert.Certificate)), encode(kubetest.EncodePEM("PRIVATE KEY", privateDER))}
}

// checkCertificatesWork checks that a reader's new certificates open both APIs. It waits for an API server that restarts.
func checkCertificatesWork(t *testing.T, l *operationtest.Lab, when string) {
	t.Helper()
	operationtest.Eventually(t, "new certificates to work "+when, func() error {
		_, talosParts := issueToReader(t, l, "talos")
		_, kubeParts := issueToReader(t, l, "kubernetes")
		talosErr, kubeErr := tryCredentials(t, l,
			fmt.Appendf(nil, "{context: x, contexts: {x: {ca: %s, crt: %s, key: %s}}}", talosParts...),
			fmt.Appendf(nil, `current-context: x
contexts: [{name: x, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {certificate-authority-data: %s}}]
users: [{name: u, user: {client-certificate-data: %s, client-key-data: %s}}]`, kubeParts...), "control-plane-1")
		if fleet.KindOf(kubeErr) == fleet.Unauthorized {
			t.Errorf("%s: %v", when, kubeErr)
		}
		return errors.Join(talosErr, kubeErr)
	})
}

// checkClockWarning checks that the health of a cluster and a new certificate name a control plane whose clock is behind.
func checkClockWarning(t *testing.T, l *operationtest.Lab, c fleet.Cluster) {
	t.Helper()
	l.Sim.Kubernetes.SetClockOffset("control-plane-2", -7*time.Minute)
	defer l.Sim.Kubernetes.SetClockOffset("control-plane-2", 0)
	if err := errors.Join(l.Reconciler.ReconcileNodes(t.Context()), l.Reconciler.CheckClusters(t.Context())); err != nil {
		t.Fatal(err)
	}

	const want = "its clock is 7 min behind"
	if cert, _ := issueToReader(t, l, "kubernetes"); len(cert.Warnings) != 1 || !strings.HasPrefix(cert.Warnings[0], "control-plane-2: "+want) {
		t.Errorf("a certificate warns of %q", cert.Warnings)
	}
	if causes, err := manage.LoadCauses(t.Context(), l.Store, c.ID); err != nil || !strings.Contains(fmt.Sprint(causes), "7 min behind") {
		t.Errorf("the causes are %+v: %v", causes, err)
	}
}
