package talosnode

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/siderolabs/kms-client/api/kms"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"google.golang.org/grpc"
	transport "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
)

// kmsTimeout limits a KMS call that seals or unseals a key.
const kmsTimeout = 10 * time.Second

const (
	// luksFile stands in for a partition's LUKS header, and plainFile for an unencrypted file system.
	luksFile  = "luks"
	plainFile = "xfs"
	// saltFile is on STATE. It goes into the keys of other volumes that are locked to STATE.
	saltFile = "encryption-salt"
	// metaStateEncryption is the META key that tells Talos how to open STATE before it has a config. It follows the running config.
	metaStateEncryption = 0x9
)

// luksHeader holds each slot's passphrase and its KMS-sealed form.
type luksHeader struct {
	Cipher string          `json:"Cipher"`
	Slots  map[int]keySlot `json:"Slots"`
}

type keySlot struct {
	Passphrase string `json:"Passphrase"`
	Sealed     []byte `json:"Sealed,omitempty"`
}

// encryptionSpec is a config's encryption settings for one partition.
type encryptionSpec struct {
	Cipher string    `json:"Cipher"`
	Keys   []keySpec `json:"Keys"`
}

type keySpec struct {
	Slot  int    `json:"Slot"`
	Kind  string `json:"Kind"`
	Value string `json:"Value,omitempty"` // the passphrase or the KMS endpoint
	Lock  bool   `json:"Lock,omitempty"`
}

// encryptionSpecFor returns the partition's encryption settings, or nil if the config does not encrypt it.
func encryptionSpecFor(cfg config.Config, label string) *encryptionSpec {
	if cfg == nil {
		return nil
	}
	var e config.EncryptionConfig
	if v, ok := cfg.Volumes().ByName(label); ok && v.Encryption() != nil {
		e = v.Encryption()
	} else if cfg.Machine() != nil {
		e = cfg.Machine().SystemDiskEncryption().Get(label)
	}
	if e == nil {
		return nil
	}
	spec := &encryptionSpec{Cipher: cmp.Or(e.Cipher(), "aes-xts-plain64")}
	for _, k := range e.Keys() {
		key := keySpec{Slot: k.Slot(), Kind: "tpm", Lock: k.LockToSTATE()}
		switch {
		case k.Static() != nil:
			key.Kind, key.Value = "static", string(k.Static().Key())
		case k.NodeID() != nil:
			key.Kind = "nodeID"
		case k.KMS() != nil:
			key.Kind, key.Value = "kms", k.KMS().Endpoint()
		}
		spec.Keys = append(spec.Keys, key)
	}
	slices.SortFunc(spec.Keys, func(a, b keySpec) int { return a.Slot - b.Slot })
	return spec
}

// saveStateEncryption records in META how to open STATE at the next boot, even if the disk does not match.
func (n *node) saveStateEncryption(cfg config.Config) error {
	e := encryptionSpecFor(cfg, stateLabel)
	if n.installDisk() == nil || e == nil && n.metaValue(metaStateEncryption) == "" {
		return nil
	}
	if e == nil {
		return n.setMeta(metaStateEncryption, nil)
	}
	data, err := json.Marshal(e)
	if text := string(data); err == nil && text != n.metaValue(metaStateEncryption) {
		return n.setMeta(metaStateEncryption, &text)
	}
	return err
}

// openStatePartition opens a STATE that holds a config, using the settings in META. If they do not match the disk, the node waits
// forever, with neither a config nor maintenance mode.
func (n *node) openStatePartition(ctx context.Context) error {
	if n.readFile(stateLabel, configFile) == nil {
		return nil
	}
	var spec *encryptionSpec
	if text := n.metaValue(metaStateEncryption); text != "" {
		if err := json.Unmarshal([]byte(text), &spec); err != nil {
			return err
		}
	}
	return n.openVolume(ctx, stateLabel, spec)
}

// ensureFormatted formats a partition, encrypted if configured, unless it is already formatted. STATE counts as formatted once
// it holds a config.
func (n *node) ensureFormatted(ctx context.Context, cfg config.Config, label string) error {
	if n.readFile(label, luksFile) != nil || n.readFile(label, plainFile) != nil || n.readFile(label, configFile) != nil {
		return nil
	}
	spec := encryptionSpecFor(cfg, label)
	if spec == nil {
		return n.writeFile(label, plainFile, []byte("xfs"))
	}
	h := luksHeader{Cipher: spec.Cipher, Slots: map[int]keySlot{}}
	for _, k := range spec.Keys { // every key must succeed
		slot, err := n.newKeySlot(ctx, label, k)
		if err != nil {
			return fmt.Errorf("error formatting and encrypting volume: %w", err)
		}
		h.Slots[k.Slot] = slot
	}
	return n.writeLUKSHeader(label, h)
}

func (n *node) writeLUKSHeader(label string, h luksHeader) error {
	data, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return n.writeFile(label, luksFile, data)
}

// openVolume opens a partition and then syncs its key slots with spec. Slots that fail to sync are reported and left unchanged.
func (n *node) openVolume(ctx context.Context, label string, spec *encryptionSpec) error {
	data := n.readFile(label, luksFile)
	switch {
	case data == nil && spec == nil:
		n.recordEncryptionStatus(label, nil)
		return nil
	case spec == nil:
		return errors.New("volume is encrypted, but no encryption config provided")
	case data == nil:
		return errors.New("block dev type mismatch: xfs != luks")
	}
	var h luksHeader
	if err := json.Unmarshal(data, &h); err != nil {
		return err
	}
	if h.Cipher != spec.Cipher {
		return fmt.Errorf("error opening encrypted volume: segment encryption %q is not allowed", h.Cipher)
	}

	used, errs := -1, []error{}
	for _, k := range spec.Keys {
		valid, err := n.keyMatchesSlot(ctx, label, k, h.Slots[k.Slot])
		if err == nil && valid {
			used = k.Slot
			break
		}
		errs = append(errs, cmp.Or(err, errors.New("encryption key rejected")))
	}
	if used < 0 {
		return fmt.Errorf("error opening encrypted volume: no handlers available to get encryption keys from: %w", errors.Join(errs...))
	}
	encryption := resources.EncryptionStatus{}
	if minorVersion(n.bootInfo.Version) >= 12 {
		encryption.Slot = &used
	}
	for _, k := range spec.Keys {
		encryption.KeyKinds, encryption.LockedToState = append(encryption.KeyKinds, k.Kind), encryption.LockedToState || k.Lock && minorVersion(n.bootInfo.Version) >= 11
		if k.Slot == used {
			continue
		}
		if err := n.syncKeySlot(ctx, label, k, h); err != nil {
			encryption.FailedSyncs = append(encryption.FailedSyncs, fmt.Sprintf("error update key slot %d *keys.%sKeyHandler: %s", k.Slot, k.Kind, err))
		}
	}
	for i := range h.Slots {
		if !slices.ContainsFunc(spec.Keys, func(k keySpec) bool { return k.Slot == i }) {
			delete(h.Slots, i)
		}
	}
	n.recordEncryptionStatus(label, &encryption)
	return n.writeLUKSHeader(label, h)
}

// syncKeySlot updates one key slot of an open partition. It keeps a sealed key if a different KMS cannot unseal it.
func (n *node) syncKeySlot(ctx context.Context, label string, k keySpec, h luksHeader) error {
	if stored, exists := h.Slots[k.Slot]; exists {
		if valid, err := n.keyMatchesSlot(ctx, label, k, stored); valid || err != nil {
			return err
		}
	}
	slot, err := n.newKeySlot(ctx, label, k)
	if err == nil {
		h.Slots[k.Slot] = slot
	}
	return err
}

// recordEncryptionStatus records how a partition was opened in this boot.
func (n *node) recordEncryptionStatus(label string, encryption *resources.EncryptionStatus) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.encryptionStatus == nil {
		n.encryptionStatus = map[string]*resources.EncryptionStatus{}
	}
	n.encryptionStatus[label] = encryption
}

func (n *node) keyMatchesSlot(ctx context.Context, label string, k keySpec, stored keySlot) (bool, error) {
	if k.Kind == "kms" {
		if stored.Sealed == nil {
			return false, nil
		}
		data, err := n.callKMS(ctx, k.Value, stored.Sealed, kms.KMSServiceClient.Unseal)
		return err == nil && base64.StdEncoding.EncodeToString(data)+n.stateSalt(k) == stored.Passphrase, err
	}
	slot, err := n.newKeySlot(ctx, label, k)
	return err == nil && slot.Passphrase == stored.Passphrase, err
}

func (n *node) newKeySlot(ctx context.Context, label string, k keySpec) (s keySlot, err error) {
	switch k.Kind {
	case "static":
		s.Passphrase = k.Value
	case "nodeID":
		uuid, counts := n.uuid(), map[rune]int{}
		for _, r := range uuid {
			if counts[r]++; counts[r] > len(uuid)/2 {
				return s, fmt.Errorf("machine UUID %s entropy check failed", uuid)
			}
		}
		s.Passphrase = uuid + label
	case "kms":
		data := make([]byte, 32)
		_, _ = rand.Read(data)
		s.Passphrase = base64.StdEncoding.EncodeToString(data)
		s.Sealed, err = n.callKMS(ctx, k.Value, data, kms.KMSServiceClient.Seal)
	case "tpm": // simulated boards have a TPM only with Secure Boot
		if !n.machine.CurrentFaults().SecureBoot {
			return s, errors.New("failed to open TPM: no TPM2 device found")
		}
		s.Passphrase = "tpm of " + n.machine.UUID
	}
	s.Passphrase += n.stateSalt(k)
	return s, err
}

// stateSalt returns the salt for a key that is locked to STATE, creating it on first use, or "" for other keys.
func (n *node) stateSalt(k keySpec) string {
	if !k.Lock {
		return ""
	}
	if n.readFile(stateLabel, saltFile) == nil {
		_ = n.writeFile(stateLabel, saltFile, []byte(rand.Text()))
	}
	return string(n.readFile(stateLabel, saltFile))
}

type kmsCall func(kms.KMSServiceClient, context.Context, *kms.Request, ...grpc.CallOption) (*kms.Response, error)

// callKMS asks a KMS server to seal or unseal data. The server learns only the machine's UUID and address.
func (n *node) callKMS(ctx context.Context, endpoint string, data []byte, call kmsCall) ([]byte, error) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, err
	}
	creds := transport.NewTLS(nil)
	if u.Scheme == "grpc" {
		creds = insecure.NewCredentials()
	}
	conn, err := grpc.NewClient("passthrough:///"+net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), strconv.Itoa(443))), grpc.WithTransportCredentials(creds),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return n.dial(ctx, "tcp", addr) }))
	if err != nil {
		return nil, fmt.Errorf("error dialing KMS endpoint %q: %w", endpoint, err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, max(n.world.RealTimeout(kmsTimeout), time.Second)) // a handshake is no faster in a fast world
	defer cancel()
	resp, err := call(kms.NewKMSServiceClient(conn), ctx, &kms.Request{NodeUuid: n.uuid(), Data: data})
	if err != nil {
		return nil, fmt.Errorf("KMS passphrase: %w", err)
	}
	return resp.GetData(), nil
}
