package manage_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func asAnna(t *testing.T, set ...rights.Binding) context.Context {
	return rights.WithCaller(t.Context(), &rights.Caller{Person: "anna", Token: "laptop", Rights: set})
}

func bind(role rights.Role, secrets bool, clusterID string) rights.Binding {
	return rights.Binding{Level: rights.Level{Role: role, Secrets: secrets}, ClusterID: clusterID}
}

func publicKeyPEM(t *testing.T, key any) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: managetest.OK(x509.MarshalPKIXPublicKey(key))(t)}))
}

func newPublicKey(t *testing.T) string {
	public, _, err := ed25519.GenerateKey(rand.Reader)
	managetest.Must(t, err)
	return publicKeyPEM(t, public)
}

func TestACertificateHasTheCallersRightsInItsCluster(t *testing.T) {
	t.Parallel()
	l := managetest.New(t)
	prod, staging := l.AddCluster(t, "prod"), l.AddCluster(t, "staging")
	eventsBefore := managetest.OK(l.Store.Events(t.Context(), store.EventFilter{}))(t)
	for _, c := range []struct {
		role              rights.Role
		secrets           bool
		talos, kubernetes string
	}{
		{rights.Reader, false, "", "talos-manager:reader"},
		{rights.Reader, true, "os:reader", "talos-manager:reader"},
		{rights.Operator, false, "", "talos-manager:operator"},
		{rights.Operator, true, "os:operator", "talos-manager:operator"},
		{rights.Administrator, false, "", "talos-manager:operator"},
		{rights.Administrator, true, "os:admin", "talos-manager:administrator"},
	} {
		ctx := asAnna(t, bind(c.role, c.secrets, prod.ID), bind(rights.Administrator, true, staging.ID))
		for api, want := range map[string]string{"talos": c.talos, "kubernetes": c.kubernetes} {
			got, err := l.IssueCertificate(ctx, "prod", client.NewCertificate{Opens: api, PublicKey: newPublicKey(t)})
			if want == "" {
				managetest.AssertRefused(t, string(c.role), err, fleet.Forbidden, "join token", "node services")
				continue
			}
			managetest.Must(t, err)
			block, _ := pem.Decode([]byte(got.Certificate))
			cert := managetest.OK(x509.ParseCertificate(block.Bytes))(t)
			if cert.Subject.CommonName != "talos-manager:anna/laptop" || !slices.Equal(cert.Subject.Organization, []string{want}) {
				t.Errorf("%s, secrets %v, in %s: %s, want %s", c.role, c.secrets, api, cert.Subject, want)
			}
			if cert.NotAfter.Sub(got.At) != 30*time.Minute || got.At.Sub(cert.NotBefore) != 5*time.Minute || cert.IsCA {
				t.Errorf("signed at %s, it is valid from %s to %s", got.At, cert.NotBefore, cert.NotAfter)
			}
			hash := fleet.CertificateFingerprints([]byte(got.Certificate))[0]
			if found := managetest.OK(l.Store.AuditEntries(t.Context(), store.AuditFilter{Search: hash, Person: "anna", Cluster: "prod"}))(t); len(found) != 1 {
				t.Errorf("the audit log has it %d times", len(found))
			}
		}
	}

	events, grants := managetest.OK(l.Store.Events(t.Context(), store.EventFilter{}))(t), managetest.OK(l.Store.Grants(t.Context(), prod.ID))(t)
	if len(events) != len(eventsBefore) || len(grants) > 0 {
		t.Errorf("certificates left %d events and %d files", len(events)-len(eventsBefore), len(grants))
	}
	_, err := l.IssueCertificate(asAnna(t, bind(rights.Administrator, true, staging.ID)), "prod", client.NewCertificate{Opens: "talos", PublicKey: newPublicKey(t)})
	if fleet.KindOf(err) != fleet.NotFound {
		t.Errorf("without a role there: %v", err)
	}
}

func TestOnlyAGoodPublicKeyIsSignedAndNotTooOften(t *testing.T) {
	t.Parallel()
	l := managetest.New(t)
	l.AddCluster(t, "prod")
	ctx, now := asAnna(t, bind(rights.Reader, false, rights.Everywhere)), time.Now()
	l.Now = func() time.Time { return now }
	short := managetest.OK(rsa.GenerateKey(rand.Reader, 1024))(t)
	request := managetest.OK(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{Organization: []string{"system:masters"}}}, short))(t)
	for why, key := range map[string]string{
		"empty":                     "",
		"a request that has a name": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: request})),
		"damaged":                   string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: request})),
		"too short":                 publicKeyPEM(t, short.Public()),
	} {
		if _, err := l.IssueCertificate(ctx, "prod", client.NewCertificate{Opens: "kubernetes", PublicKey: key}); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("%s: %v", why, err)
		}
	}

	var err error
	for range 120 {
		_, err = l.IssueCertificate(ctx, "prod", client.NewCertificate{Opens: "kubernetes"})
	}
	if fleet.KindOf(err) != fleet.Exhausted {
		t.Errorf("after more than 120 requests at once: %v", err)
	}
	now = now.Add(time.Second)
	managetest.OK(l.IssueCertificate(ctx, "prod", client.NewCertificate{Opens: "kubernetes", PublicKey: newPublicKey(t)}))(t)
}

func TestRemainingAccessOutlivesItsHolderUntilARotation(t *testing.T) {
	t.Parallel()
	l, ctx := managetest.New(t), t.Context()
	prod, staging := l.AddCluster(t, "prod"), l.AddCluster(t, "staging")
	want := func(why string, ctx context.Context, f client.RemainingAccessFilter, want ...string) {
		t.Helper()
		var got []string
		for _, a := range managetest.OK(l.RemainingAccess(ctx, f))(t) {
			got = append(got, fmt.Sprintf("%s %s %s %s gone=%v", a.Cluster, a.Holder, a.Through, strings.Join(a.Opens, "+"), !a.Left.IsZero()))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s:\n%q, want\n%q", why, got, want)
		}
	}

	people := map[string]store.Person{}
	for name, b := range map[string]rights.Binding{
		"anna": bind(rights.Administrator, false, rights.Everywhere), "bob": bind(rights.Reader, true, prod.ID), "carl": bind(rights.Operator, false, rights.Everywhere),
	} {
		people[name] = managetest.OK(l.Store.CreatePerson(ctx, store.Person{Name: name, Roles: rights.Set{b}}))(t)
	}
	managetest.OK(l.IssueGrant(ctx, "admin", "staging", manage.GrantRequest{API: fleet.KubernetesAPI, Holder: "carl"}))(t)
	managetest.OK(l.IssueGrant(asAnna(t, rights.All()...), "laptop", "staging", manage.GrantRequest{API: fleet.TalosAPI}))(t)
	want("before she leaves", ctx, client.RemainingAccessFilter{Person: "anna"},
		"prod anna keys talos+kubernetes gone=false", "staging anna keys talos+kubernetes gone=false", "staging laptop file talos gone=false")

	managetest.OK(l.Store.RemovePerson(ctx, people["anna"]))(t)
	managetest.OK(l.Store.RemovePerson(ctx, people["carl"]))(t)
	managetest.Must(t, l.Store.SetPersonRoles(ctx, people["bob"], rights.Set{bind(rights.Reader, false, prod.ID)}))
	l.AddCluster(t, "young")
	want("an operator leaves only files", ctx, client.RemainingAccessFilter{Person: "carl"}, "staging carl file kubernetes gone=false")
	want("a cluster that came later", ctx, client.RemainingAccessFilter{Cluster: "young"}, "young admin keys talos+kubernetes gone=false")
	want("only the caller's clusters", asAnna(t, bind(rights.Reader, false, staging.ID)), client.RemainingAccessFilter{Person: "bob"})
	all := []string{"prod bob keys talos+kubernetes gone=true", "prod anna keys talos+kubernetes gone=true", "prod admin keys talos+kubernetes gone=false"}
	want("after they left", ctx, client.RemainingAccessFilter{Cluster: "prod"}, all...)

	round := func(change func(*fleet.Cluster)) {
		previous := prod
		change(&prod)
		managetest.Must(t, l.Store.SetClusterCAs(ctx, previous, prod))
	}
	round(func(c *fleet.Cluster) {
		c.AcceptedSecrets = managetest.OK(machineconfig.SecretsWithNewCAs(c, []fleet.API{fleet.TalosAPI}, time.Now().Add(time.Second)))(t)
	})
	round(func(c *fleet.Cluster) { managetest.Must(t, machineconfig.PromoteNewCAs(c)) })
	want("while nodes trust the old CA", ctx, client.RemainingAccessFilter{Cluster: "prod"}, all...)
	round(func(c *fleet.Cluster) { c.AcceptedSecrets = nil })
	want("after the rotation of one CA", ctx, client.RemainingAccessFilter{Person: "bob"}, "prod bob keys kubernetes gone=true")
}

func TestRemainingAccessListsFormerReadersOfManifests(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		l := managetest.New(t).Another(t, d)
		prod := l.AddCluster(t, "prod")
		l.AddCluster(t, "staging")
		issuedEarlier := func(person, api string, secrets bool) {
			caller := &rights.Caller{Person: person, Token: "ci", Rights: rights.Set{bind(rights.Reader, secrets, prod.ID)}}
			managetest.Must(t, l.Store.AddAuditEntry(rights.WithCaller(t.Context(), caller), store.AuditEntry{
				Action: "cluster.certificate", Kind: "cluster", ObjectID: prod.ID, Text: "certificate for the " + api + " API of prod signed",
			}))
		}
		issuedEarlier("anna", "Talos", false)
		issuedEarlier("anna", "Talos", false)
		issuedEarlier("admin", "Talos", false)
		issuedEarlier("ben", "Kubernetes", false)
		issuedEarlier("carl", "Talos", true)
		file := manage.GrantRequest{API: fleet.TalosAPI, Holder: "dora", Roles: []string{"os:reader"}, Lifetime: time.Hour}
		managetest.OK(l.IssueGrant(t.Context(), "admin", "prod", file))(t)
		l.Now = func() time.Time { return time.Now().Add(2 * time.Hour) }

		for person, want := range map[string][]string{"": {"prod anna", "prod token ci", "prod dora"}, "anna": {"prod anna"}, "ci": {"prod token ci"}} {
			for _, ctx := range []context.Context{t.Context(), asAnna(t, bind(rights.Reader, false, prod.ID))} {
				var got []string
				for _, a := range managetest.OK(l.RemainingAccess(ctx, client.RemainingAccessFilter{Person: person}))(t) {
					if a.Through == client.ThroughManifests && a.Until.After(l.Now()) {
						got = append(got, a.Cluster+" "+a.Holder)
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("person %q: got %q, want %q", person, got, want)
				}
			}
		}
	})
}
