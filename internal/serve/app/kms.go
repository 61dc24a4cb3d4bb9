package app

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/kms"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// diskKeyName names the secret that unlocks encrypted disks. It is separate from the sealing key, which can be rotated, whereas
// the data on servers' disks is not re-encrypted.
const diskKeyName = "disks"

// listenKMS opens the KMS listener, if one is configured, and returns the function that serves it.
func (a *App) listenKMS(ctx context.Context) (serve func(context.Context), err error) {
	if a.Settings.KMSListen == "" {
		return func(context.Context) {}, nil
	}
	l, err := net.Listen("tcp", a.Settings.KMSListen)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "setting kms-listen (KMS_LISTEN): %w", err).WithHint("choose another address: --kms-listen :4050")
	}
	return func(ctx context.Context) {
		if err := a.ServeKMS(ctx, l); err != nil {
			a.log.Error("the KMS stopped; encrypted disks cannot be unlocked", "error", err)
		}
	}, nil
}

// ServeKMS serves the unlock requests of servers with encrypted disks until ctx is done.
func (a *App) ServeKMS(ctx context.Context, l net.Listener) error {
	s, options, err := a.newKMSServer(ctx)
	if err != nil {
		return err
	}
	return s.Serve(ctx, l, options...)
}

func (a *App) newKMSServer(ctx context.Context) (s *kms.Server, options []grpc.ServerOption, err error) {
	text, err := a.Store.EnsureSecret(ctx, diskKeyName, seal.NewKey().Base64())
	if err != nil {
		return nil, nil, err
	}
	key, err := seal.ParseKey(text)
	if err != nil {
		return nil, nil, err
	}
	if a.tls != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(a.tls)))
	} else {
		a.log.Warn("the KMS sends disk passphrases unencrypted: set tls-cert and tls-key, or use a trusted network", "listen", a.Settings.KMSListen)
	}
	return &kms.Server{Records: kmsRecords{a.Store}, Box: seal.NewBox(key), MaxCacheAge: a.Settings.KMSMaxCacheAge, Log: a.log, Now: time.Now}, options, nil
}

// kmsRecords gives the KMS server access to the store.
type kmsRecords struct{ *store.Store }

// Machines lists the servers that are assigned to a cluster.
func (r kmsRecords) Machines(ctx context.Context) ([]kms.Machine, error) {
	all, err := r.Servers(ctx, store.ServerFilter{IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	unlockUntil, err := r.DiskUnlockWindows(ctx)
	if err != nil {
		return nil, err
	}
	var out []kms.Machine
	for _, v := range all {
		if !v.Assignment.Assigned() {
			continue
		}
		m := kms.Machine{ID: v.ID, Name: v.Name, AnyAddressUntil: unlockUntil[v.ID]}
		for _, uuid := range []string{v.UUIDOverride, v.LastNodeUUID, v.Facts.UUID} {
			if uuid = strings.ToLower(uuid); uuid != "" && !slices.Contains(m.UUIDs, uuid) {
				m.UUIDs = append(m.UUIDs, uuid)
			}
		}
		m.Addresses = sourceAddresses(v)
		out = append(out, m)
	}
	return out, nil
}

// sourceAddresses returns the addresses that a server's requests can come from.
func sourceAddresses(v fleet.Server) (all []netip.Prefix) {
	for _, text := range []string{v.IPv4, v.IPv6, v.Assignment.PrivateIP} {
		if ip, err := netip.ParseAddr(text); err == nil {
			all = append(all, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	if p, err := netip.ParsePrefix(v.IPv6Net); err == nil {
		all = append(all, p.Masked())
	}
	return all
}

// RecordAudit records a server's request as an event.
func (r kmsRecords) RecordAudit(ctx context.Context, m kms.Machine, action, text string) error {
	return r.Audit(ctx, m.Name, action, "server", m.ID, text)
}
