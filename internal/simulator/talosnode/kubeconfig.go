package talosnode

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	stdx509 "crypto/x509"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// kubeconfigTemplate is Talos' format (pkg/kubeconfig). Its arguments are cluster, server, CA, user, certificate and key.
const kubeconfigTemplate = `apiVersion: v1
kind: Config
clusters:
- name: %[1]s
  cluster:
    server: %[2]s
    certificate-authority-data: %[3]s
users:
- name: %[4]s@%[1]s
  user:
    client-certificate-data: %[5]s
    client-key-data: %[6]s
contexts:
- context:
    cluster: %[1]s
    namespace: default
    user: %[4]s@%[1]s
  name: %[4]s@%[1]s
current-context: %[4]s@%[1]s
`

// Kubeconfig implements machine.MachineServiceServer. It sends one message, a gzipped tar with one file, and works as soon as
// the API answers.
func (ms *machineServer) Kubeconfig(_ *emptypb.Empty, out grpc.ServerStreamingServer[common.Data]) error {
	if !ms.node.isControlPlane() {
		return controlPlaneOnlyError("kubeconfig")
	}
	text, err := ms.node.adminKubeconfig()
	if err != nil {
		return err
	}

	var buf bytes.Buffer
	zip := gzip.NewWriter(&buf)
	archive := tar.NewWriter(zip)
	header := &tar.Header{Typeflag: tar.TypeReg, Name: "kubeconfig", Size: int64(len(text)), ModTime: time.Now(), Mode: 0o600}
	if err := archive.WriteHeader(header); err != nil {
		return err
	}

	if _, err := archive.Write(text); err != nil {
		return err
	}
	if err := archive.Flush(); err != nil { // no tar trailer, as on a real node
		return err
	}

	if err := zip.Close(); err != nil {
		return err
	}
	return out.Send(&common.Data{Bytes: buf.Bytes()})
}

func (n *node) adminKubeconfig() ([]byte, error) {
	admin := n.config().Cluster().AdminKubeconfig()
	return n.issueKubeconfig(admin.CommonName(), admin.CertOrganization(), admin.CertLifetime())
}

func (n *node) issueKubeconfig(name, group string, lifetime time.Duration) ([]byte, error) {
	cfg := n.config()
	ca := cfg.K8sAPIServerCAConfig()
	if ca == nil || ca.IssuingCA() == nil {
		return nil, status.Error(codes.FailedPrecondition, "k8s API server CA config is not set")
	}
	pair, err := issueCert(ca.IssuingCA(), lifetime, stdx509.KeyUsageDigitalSignature|stdx509.KeyUsageKeyEncipherment,
		[]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageClientAuth}, x509.CommonName(name), x509.Organization(group))
	if err != nil {
		return nil, err
	}
	b64 := base64.StdEncoding.EncodeToString
	k8s := cfg.K8sClusterConfig()
	return fmt.Appendf(nil, kubeconfigTemplate, k8s.ClusterName(), k8s.ClusterEndpoint(), b64(n.kubeCAsPEM()),
		name, b64(pair.CrtPEM), b64(pair.KeyPEM)), nil
}

// kubeCAsPEM returns the Kubernetes CAs that the node's config accepts.
func (n *node) kubeCAsPEM() []byte {
	var roots [][]byte
	for _, c := range n.config().K8sAPIServerCAConfig().AcceptedCAs() {
		roots = append(roots, c.Crt)
	}
	return bytes.Join(roots, nil)
}

func (ms *machineServer) GenerateClientConfiguration(_ context.Context, in *machine.GenerateClientConfigurationRequest) (*machine.GenerateClientConfigurationResponse, error) {
	if !ms.node.isControlPlane() {
		return nil, controlPlaneOnlyError("generate client configuration")
	}
	ttl := in.GetCrtTtl().AsDuration()
	if ttl <= 0 {
		return nil, status.Error(codes.InvalidArgument, "crt_ttl should be positive")
	}

	roles, _ := role.Parse(in.GetRoles())
	bundle, err := secrets.NewBundleFromConfig(secrets.NewFixedClock(time.Now()), ms.node.config())
	if err != nil {
		return nil, fmt.Errorf("error creating secrets bundle from config: %w", err)
	}

	cert, err := bundle.GenerateTalosAPIClientCertificateWithTTL(roles, ttl)
	if err != nil {
		return nil, err
	}

	name := ms.node.config().K8sClusterConfig().ClusterName()
	if all := roles.Strings(); len(all) == 1 {
		name = strings.TrimPrefix(all[0], role.Prefix) + "@" + name
	}
	talosconfig, err := clientconfig.NewConfig(name, nil, bundle.Certs.OS.Crt, cert).Bytes()
	if err != nil {
		return nil, err
	}
	return &machine.GenerateClientConfigurationResponse{Messages: []*machine.GenerateClientConfiguration{
		{Ca: bundle.Certs.OS.Crt, Crt: cert.Crt, Key: cert.Key, Talosconfig: talosconfig},
	}}, nil
}
