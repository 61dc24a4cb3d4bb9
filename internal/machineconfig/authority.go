package machineconfig

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// KubernetesAuthorities are the certificates, in PEM, of all authorities that Kubernetes of a cluster has and had.
func KubernetesAuthorities(cluster *fleet.Cluster) ([]byte, error) {
	t, err := trustOf(cluster)
	if err != nil {
		return nil, err
	}
	return slices.Concat(pemOf(believed(t.kubernetes, t.kubernetesToo)), []byte(cluster.FormerCAs)), nil
}

// Authority is a certificate authority of a cluster.
type Authority struct {
	Of   string // Talos
	Ends time.Time
}

// Authorities lists the certificate authorities of a cluster.
func Authorities(cluster *fleet.Cluster) (all []Authority, err error) {
	bundle, err := loadBundle(cluster.Secrets)
	if err != nil {
		return nil, err
	}
	for _, a := range []struct {
		of  string
		pem []byte
	}{{"Talos", bundle.Certs.OS.Crt}, {"Kubernetes", bundle.Certs.K8s.Crt}, {"Kubernetes' aggregation layer", bundle.Certs.K8sAggregator.Crt}, {"etcd", bundle.Certs.Etcd.Crt}} {
		block, _ := pem.Decode(a.pem)
		if block == nil {
			return nil, fmt.Errorf("the certificate authority of %s of cluster %s is no PEM", a.of, cluster.Name)
		}
		crt, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("the certificate authority of %s of cluster %s: %w", a.of, cluster.Name, err)
		}
		all = append(all, Authority{Of: a.of, Ends: crt.NotAfter})
	}
	return all, nil
}
