package manage

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// CertificateLifetime is how long a certificate works after its owner has lost the right to it. With the delay of single sign-on
// and the allowance for clocks, it must stay below an hour.
const CertificateLifetime = 30 * time.Minute

// ClusterRole returns the Talos role or Kubernetes group of a level. It returns "" for Talos without the permission to read
// secrets, because even os:reader reads the join token and the Secrets of inline manifests.
func ClusterRole(api fleet.API, l rights.Level) string {
	operates, administers := l.Role.Includes(rights.Operator), l.Role.Includes(rights.Administrator)
	if api == fleet.TalosAPI {
		switch {
		case !l.Secrets:
			return ""
		case administers:
			return "os:admin"
		case operates:
			return "os:operator"
		}
		return "os:reader"
	}

	switch {
	case administers && l.Secrets:
		return fleet.AdministratorGroup
	case operates:
		return fleet.OperatorGroup
	}
	return fleet.ReaderGroup
}

// IssueCertificate signs the caller's public key, with the caller's present rights in the cluster. The cluster may be down.
func (m *Manager) IssueCertificate(ctx context.Context, ref string, req client.NewCertificate) (cert client.Certificate, err error) {
	api, caller := fleet.API(req.Opens), rights.CallerOf(ctx)
	if err := checkAPI(api); err != nil {
		return cert, err
	}
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return cert, err
	}
	if err := checkMayHoldCertificate(ctx, api, c.ID); err != nil {
		return cert, err
	}
	if err := m.certificateLimits.take(caller.Person, m.Now()); err != nil {
		return cert, err
	}
	if api == fleet.KubernetesAPI {
		m.PrepareRoles(ctx, c)
	}

	now := m.Now().Truncate(time.Second) // as in the certificate
	cert = client.Certificate{Cluster: c.Name, User: certificateName(caller), As: ClusterRole(api, caller.Rights.In(c.ID)), At: now, Until: now.Add(CertificateLifetime)}
	signed, err := machineconfig.SignClientKey(&c, api, []byte(req.PublicKey), machineconfig.ClientIdentity{
		Name: cert.User, Groups: []string{cert.As}, NotBefore: now.Add(-fleet.MaxClockSkew), NotAfter: cert.Until,
	})
	if err != nil {
		return client.Certificate{}, err
	}
	cert.Certificate = string(signed)
	if err := m.describeConnection(ctx, &c, api, &cert); err != nil {
		return client.Certificate{}, err
	}

	// Kubernetes' audit log names a certificate in the same way.
	text := fmt.Sprintf("certificate for the %s API of %s signed as %s: X509SHA256=%s", api.Title(), c.Name, cert.As, fleet.CertificateFingerprints(signed)[0])
	if err := m.Store.AddAuditEntry(ctx, store.AuditEntry{Action: "cluster.certificate", Kind: "cluster", ObjectID: c.ID, Text: text}); err != nil {
		return client.Certificate{}, err
	}
	return cert, nil
}

func checkMayHoldCertificate(ctx context.Context, api fleet.API, clusterID string) error {
	err := rights.Check(ctx, rights.Level{Role: rights.Reader, Secrets: api == fleet.TalosAPI}, clusterID)
	if api != fleet.TalosAPI || fleet.KindOf(err) != fleet.Forbidden {
		return err
	}
	return fleet.Errorf(fleet.Forbidden, "the Talos API reveals the join token and inline Secrets: %w", err).
		WithHint("use node services, logs, dmesg, events, top, disks, network or containers instead (talos-manager node --help), or %s",
			fleet.HintOf(err))
}

// certificateName returns "talos-manager:anna", or "talos-manager:anna/ci" for a token of hers.
func certificateName(c *rights.Caller) string {
	if c.Token != "" {
		return fleet.KubernetesPrefix + c.Person + "/" + c.Token
	}
	return fleet.KubernetesPrefix + c.Person
}

// describeConnection adds what a client needs besides its certificate, and the known reasons why it may be refused.
func (m *Manager) describeConnection(ctx context.Context, c *fleet.Cluster, api fleet.API, cert *client.Certificate) error {
	cas, err := machineconfig.TrustedCAs(c, api)
	if err != nil {
		return err
	}
	cert.Authorities, cert.Endpoints = string(cas), []string{c.Endpoint}
	if api == fleet.TalosAPI {
		if cert.Endpoints, cert.Nodes, err = m.talosAddresses(ctx, c.ID); err != nil {
			return err
		}
	}

	faults, err := m.Store.OpenFaults(ctx, c.ID)
	for _, f := range faults {
		if f.Check == fleet.FaultClock {
			cert.Warnings = append(cert.Warnings, f.Node+": "+f.Reason)
		}
	}
	return err
}

// LoginKubeconfig returns a kubeconfig without secrets, for people who reach the manager at managerURL.
func LoginKubeconfig(c *fleet.Cluster, managerURL string) ([]byte, error) {
	cas, err := machineconfig.TrustedCAs(c, fleet.KubernetesAPI)
	if err != nil {
		return nil, err
	}
	return machineconfig.LoginKubeconfig{Cluster: c.Name, Endpoint: c.Endpoint, CAs: cas, Program: "talos-manager", ManagerURL: managerURL}.Bytes()
}

// certificatesPerMinute limits each person, with all their tokens, on each replica, because every certificate stays in the audit log.
const certificatesPerMinute = 120

type certificateLimits struct {
	mu       sync.Mutex
	byPerson map[string]*rate.Limiter
}

func (l *certificateLimits) take(person string, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byPerson == nil || len(l.byPerson) > 10_000 {
		l.byPerson = map[string]*rate.Limiter{}
	}
	if l.byPerson[person] == nil {
		l.byPerson[person] = rate.NewLimiter(certificatesPerMinute/60, certificatesPerMinute)
	}

	if !l.byPerson[person].AllowN(now, 1) {
		return fleet.Errorf(fleet.Exhausted, "%s has requested more than %d certificates in a minute", person, certificatesPerMinute).
			WithHint("reuse each one until shortly before it expires")
	}
	return nil
}
