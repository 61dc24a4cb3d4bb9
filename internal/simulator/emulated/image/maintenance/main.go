// Package main is the maintenance mode of a test image. The init starts it when the kernel command line names no config. It
// serves hardware information and accepts one machine config over the official API, with a self-signed certificate, and reports
// on the serial line (package console). It never applies the config.
package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"math/big"
	"net"
	"os"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/apid"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
)

func main() {
	serial, err := os.OpenFile("/dev/ttyS0", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		serial = os.Stderr
	}
	report := func(e console.Event) { _, _ = serial.WriteString(e.String()) } // nowhere to report a failure
	if err := serve(report); err != nil {
		report(console.Event{Name: console.Failed, Text: err.Error()})
	}
	for { // the kernel panics if init exits
		time.Sleep(time.Hour)
	}
}

// serve serves the API forever: to everyone until a config arrives, then only to clients of the config's cluster.
func serve(report func(console.Event)) error {
	v, err := inspectHardware()
	if err != nil {
		return err
	}
	store, err := resources.New(apid.Roles)
	if err != nil {
		return err
	}

	if err := store.Apply(context.Background(), v); err != nil {
		return err
	}
	cert, err := newSelfSignedCert()
	if err != nil {
		return err
	}

	configs := make(chan config.Provider, 1)
	register := func(r grpc.ServiceRegistrar) {
		store.Register(r)
		machine.RegisterMachineServiceServer(r, &service{report: report, version: v.Version, configs: configs})
	}
	server := apid.New(apid.Options{Maintenance: true, Certificate: func() (*tls.Certificate, error) { return cert, nil }, Register: register})
	l, err := net.Listen("tcp", ":"+apid.Port)
	if err != nil {
		return err
	}

	fingerprint, err := talosx509.SPKIFingerprintFromDER(cert.Certificate[0])
	if err != nil {
		return err
	}
	report(console.Event{Name: console.Maintenance, Text: fingerprint.String()})
	serveErr := make(chan error, 1)

	go func() { serveErr <- server.Serve(l) }()
	c := <-configs
	server.Stop(10 * time.Second) // let the response go out
	if err := <-serveErr; err != nil {
		return err
	}
	return serveCluster(c, register)
}

// serveCluster serves the API with a certificate from the config's CA. A worker has no CA key and would get its certificate from
// a control plane, so it serves nothing.
func serveCluster(c config.Provider, register func(grpc.ServiceRegistrar)) error {
	ca := c.Machine().Security().IssuingCA()
	if ca == nil || len(ca.Key) == 0 {
		return nil
	}
	issuer, err := talosx509.NewCertificateAuthorityFromCertificateAndKey(ca)
	if err != nil {
		return err
	}

	names, ips, err := certSANs(c)
	if err != nil {
		return err
	}
	pair, err := talosx509.NewKeyPair(issuer, talosx509.CommonName("talos"), talosx509.DNSNames(names), talosx509.IPAddresses(ips),
		talosx509.NotBefore(time.Now().Add(-time.Hour)), talosx509.NotAfter(time.Now().Add(24*time.Hour)),
		talosx509.KeyUsage(x509.KeyUsageDigitalSignature), talosx509.ExtKeyUsage([]x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}))
	if err != nil {
		return err
	}

	clients := x509.NewCertPool()
	clients.AppendCertsFromPEM(ca.Crt)
	s := apid.New(apid.Options{
		Certificate: func() (*tls.Certificate, error) { return pair.Certificate, nil }, ClientCAs: func() *x509.CertPool { return clients }, Register: register,
	})
	l, err := net.Listen("tcp", ":"+apid.Port)
	if err != nil {
		return err
	}

	return s.Serve(l)
}

// certSANs returns the machine's addresses plus the config's extra SANs.
func certSANs(c config.Provider) (names []string, ips []net.IP, err error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil, nil, err
	}
	for _, a := range all {
		if p, ok := a.(*net.IPNet); ok {
			ips = append(ips, p.IP)
		}
	}
	names = []string{"talos"}
	for _, san := range c.Machine().Security().CertSANs() {
		if ip := net.ParseIP(san); ip != nil {
			ips = append(ips, ip)
		} else {
			names = append(names, san)
		}
	}
	return names, ips, nil
}

func newSelfSignedCert() (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	serial, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: serial, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), DNSNames: []string{"maintenance-service.talos.dev"},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// service implements only the two calls needed to hand a machine its config.
type service struct {
	machine.UnimplementedMachineServiceServer
	report  func(console.Event)
	version string
	configs chan<- config.Provider // has capacity for one
}

func (s *service) Version(context.Context, *emptypb.Empty) (*machine.VersionResponse, error) {
	return &machine.VersionResponse{Messages: []*machine.Version{{
		Version: &machine.VersionInfo{Tag: s.version, Os: "linux", Arch: "amd64"}, Platform: &machine.PlatformInfo{Name: "metal", Mode: "metal"},
	}}}, nil
}

// ApplyConfiguration accepts a complete config and passes it to serve.
func (s *service) ApplyConfiguration(_ context.Context, in *machine.ApplyConfigurationRequest) (*machine.ApplyConfigurationResponse, error) {
	c, err := configloader.NewFromBytes(in.GetData())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if !c.CompleteForBoot() {
		return nil, status.Error(codes.InvalidArgument, "this machine waits for a whole config")
	}
	result := &machine.ApplyConfiguration{Mode: machine.ApplyConfigurationRequest_NO_REBOOT, ModeDetails: "Applied configuration without a reboot"}
	if in.GetDryRun() {
		result.ModeDetails = "Dry run summary:\nnothing was changed"
		return &machine.ApplyConfigurationResponse{Messages: []*machine.ApplyConfiguration{result}}, nil
	}
	select {
	case s.configs <- c:
	default:
		return nil, status.Error(codes.FailedPrecondition, "this machine has a config already")
	}
	sum := sha256.Sum256(in.GetData())
	s.report(console.Event{Name: console.Applied, Bytes: len(in.GetData()), SHA256: hex.EncodeToString(sum[:]), Text: string(in.GetData()[:min(len(in.GetData()), 160)])})
	return &machine.ApplyConfigurationResponse{Messages: []*machine.ApplyConfiguration{result}}, nil
}
