package machineconfig

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// KubernetesCABundle returns the PEM certificates of the cluster's current and former Kubernetes CAs.
func KubernetesCABundle(cluster *fleet.Cluster) ([]byte, error) {
	t, err := loadTrustedCAs(cluster)
	if err != nil {
		return nil, err
	}
	return slices.Concat(normalizePEM(caBundle(t.kubernetes, t.kubernetesExtra)), []byte(cluster.FormerCAs)), nil
}

// CA describes one certificate authority of a cluster.
type CA struct {
	Component string // such as "Talos"
	NotAfter  time.Time
}

func ListCAs(cluster *fleet.Cluster) (all []CA, err error) {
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
			return nil, fmt.Errorf("the CA for %s in cluster %s is not PEM", a.of, cluster.Name)
		}
		crt, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("the CA for %s in cluster %s: %w", a.of, cluster.Name, err)
		}
		all = append(all, CA{Component: a.of, NotAfter: crt.NotAfter})
	}
	return all, nil
}
