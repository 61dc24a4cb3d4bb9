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

// kmsTime is how long a server may take to seal or open a key.
const kmsTime = 10 * time.Second

const (
	// luksFile stands for the LUKS header of a partition, plainFile for a file system on it that is not encrypted.
	luksFile  = "luks"
	plainFile = "xfs"
	// saltFile is on STATE. Keys of other volumes that are locked to STATE are made with it.
	saltFile = "encryption-salt"
	// stateEncryption is the META key by which Talos knows how to open STATE before it has a config. It follows the config that runs.
	stateEncryption = 0x9
)

// header is what a LUKS header says: the passphrase of each slot, and what a server has sealed for it.
type header struct {
	Cipher string       `json:"Cipher"`
	Slots  map[int]slot `json:"Slots"`
}

type slot struct {
	Passphrase string `json:"Passphrase"`
	Sealed     []byte `json:"Sealed,omitempty"`
}

// wish is how a config has a partition encrypted.
type wish struct {
	Cipher string      `json:"Cipher"`
	Keys   []wishedKey `json:"Keys"`
}

type wishedKey struct {
	Slot  int    `json:"Slot"`
	Kind  string `json:"Kind"`
	Value string `json:"Value,omitempty"` // the passphrase, or where the server is
	Lock  bool   `json:"Lock,omitempty"`
}

// encryptionOf is how the config has a partition encrypted, nil: not at all.
func encryptionOf(cfg config.Config, label string) *wish {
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
	w := &wish{Cipher: cmp.Or(e.Cipher(), "aes-xts-plain64")}
	for _, k := range e.Keys() {
		made := wishedKey{Slot: k.Slot(), Kind: "tpm", Lock: k.LockToSTATE()}
		switch {
		case k.Static() != nil:
			made.Kind, made.Value = "static", string(k.Static().Key())
		case k.NodeID() != nil:
			made.Kind = "nodeID"
		case k.KMS() != nil:
			made.Kind, made.Value = "kms", k.KMS().Endpoint()
		}
		w.Keys = append(w.Keys, made)
	}
	slices.SortFunc(w.Keys, func(a, b wishedKey) int { return a.Slot - b.Slot })
	return w
}

// noteState writes down how STATE is to be opened at the next boot, though it may not be so on the disk.
func (n *node) noteState(cfg config.Config) error {
	e := encryptionOf(cfg, stateLabel)
	if n.disk() == nil || e == nil && n.metaValue(stateEncryption) == "" {
		return nil
	}
	if e == nil {
		return n.setMeta(stateEncryption, nil)
	}
	data, err := json.Marshal(e)
	if text := string(data); err == nil && text != n.metaValue(stateEncryption) {
		return n.setMeta(stateEncryption, &text)
	}
	return err
}

// openState opens a STATE that holds a config, by what META says of it. One that is not as it says is never opened: the node waits for ever,
// without a config and without maintenance mode.
func (n *node) openState(ctx context.Context) error {
	if n.file(stateLabel, configFile) == nil {
		return nil
	}
	var w *wish
	if text := n.metaValue(stateEncryption); text != "" {
		if err := json.Unmarshal([]byte(text), &w); err != nil {
			return err
		}
	}
	return n.open(ctx, stateLabel, w)
}

// format makes the file system of a partition, encrypted if that is wanted, unless there is one. STATE has one once it holds a config.
func (n *node) format(ctx context.Context, cfg config.Config, label string) error {
	if n.file(label, luksFile) != nil || n.file(label, plainFile) != nil || n.file(label, configFile) != nil {
		return nil
	}
	w := encryptionOf(cfg, label)
	if w == nil {
		return n.setFile(label, plainFile, []byte("xfs"))
	}
	h := header{Cipher: w.Cipher, Slots: map[int]slot{}}
	for _, k := range w.Keys { // all of them, or it is not made
		made, err := n.newKey(ctx, label, k)
		if err != nil {
			return fmt.Errorf("error formatting and encrypting volume: %w", err)
		}
		h.Slots[k.Slot] = made
	}
	return n.setHeader(label, h)
}

func (n *node) setHeader(label string, h header) error {
	data, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return n.setFile(label, luksFile, data)
}

// open opens a partition, and then makes its keys those that are wanted. What could not be made is told, and stays as it is.
func (n *node) open(ctx context.Context, label string, w *wish) error {
	data := n.file(label, luksFile)
	switch {
	case data == nil && w == nil:
		n.opened(label, nil)
		return nil
	case w == nil:
		return errors.New("volume is encrypted, but no encryption config provided")
	case data == nil:
		return errors.New("block dev type mismatch: xfs != luks")
	}
	var h header
	if err := json.Unmarshal(data, &h); err != nil {
		return err
	}
	if h.Cipher != w.Cipher {
		return fmt.Errorf("error opening encrypted volume: segment encryption %q is not allowed", h.Cipher)
	}

	used, errs := -1, []error{}
	for _, k := range w.Keys {
		valid, err := n.opens(ctx, label, k, h.Slots[k.Slot])
		if err == nil && valid {
			used = k.Slot
			break
		}
		errs = append(errs, cmp.Or(err, errors.New("encryption key rejected")))
	}
	if used < 0 {
		return fmt.Errorf("error opening encrypted volume: no handlers available to get encryption keys from: %w", errors.Join(errs...))
	}
	lock := resources.Lock{}
	if minor(n.info.Version) >= 12 {
		lock.Slot = &used
	}
	for _, k := range w.Keys {
		lock.Kinds, lock.ToState = append(lock.Kinds, k.Kind), lock.ToState || k.Lock && minor(n.info.Version) >= 11
		if k.Slot == used {
			continue
		}
		if err := n.sync(ctx, label, k, h); err != nil {
			lock.Failed = append(lock.Failed, fmt.Sprintf("error update key slot %d *keys.%sKeyHandler: %s", k.Slot, k.Kind, err))
		}
	}
	for i := range h.Slots {
		if !slices.ContainsFunc(w.Keys, func(k wishedKey) bool { return k.Slot == i }) {
			delete(h.Slots, i)
		}
	}
	n.opened(label, &lock)
	return n.setHeader(label, h)
}

// sync makes one key of an open partition what is wanted. What a server has sealed stays if another one cannot read it.
func (n *node) sync(ctx context.Context, label string, k wishedKey, h header) error {
	if is, there := h.Slots[k.Slot]; there {
		if valid, err := n.opens(ctx, label, k, is); valid || err != nil {
			return err
		}
	}
	made, err := n.newKey(ctx, label, k)
	if err == nil {
		h.Slots[k.Slot] = made
	}
	return err
}

// opened remembers how a partition was opened in this boot.
func (n *node) opened(label string, lock *resources.Lock) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.locks == nil {
		n.locks = map[string]*resources.Lock{}
	}
	n.locks[label] = lock
}

// opens says whether a key is the one of its slot.
func (n *node) opens(ctx context.Context, label string, k wishedKey, is slot) (bool, error) {
	if k.Kind == "kms" {
		if is.Sealed == nil {
			return false, nil
		}
		data, err := n.askKMS(ctx, k.Value, is.Sealed, kms.KMSServiceClient.Unseal)
		return err == nil && base64.StdEncoding.EncodeToString(data)+n.salt(k) == is.Passphrase, err
	}
	made, err := n.newKey(ctx, label, k)
	return err == nil && made.Passphrase == is.Passphrase, err
}

// newKey makes a key for a slot.
func (n *node) newKey(ctx context.Context, label string, k wishedKey) (s slot, err error) {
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
		s.Sealed, err = n.askKMS(ctx, k.Value, data, kms.KMSServiceClient.Seal)
	case "tpm": // boards here have one where they have Secure Boot
		if !n.machine.Faulty().SecureBoot {
			return s, errors.New("failed to open TPM: no TPM2 device found")
		}
		s.Passphrase = "tpm of " + n.machine.UUID
	}
	s.Passphrase += n.salt(k)
	return s, err
}

// salt is what a key that is locked to STATE is made with as well.
func (n *node) salt(k wishedKey) string {
	if !k.Lock {
		return ""
	}
	if n.file(stateLabel, saltFile) == nil {
		_ = n.setFile(stateLabel, saltFile, []byte(rand.Text()))
	}
	return string(n.file(stateLabel, saltFile))
}

type kmsCall func(kms.KMSServiceClient, context.Context, *kms.Request, ...grpc.CallOption) (*kms.Response, error)

// askKMS has a server seal something, or open what it has sealed. All that it knows of the machine is its UUID and its address.
func (n *node) askKMS(ctx context.Context, endpoint string, data []byte, call kmsCall) ([]byte, error) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, err
	}
	by := transport.NewTLS(nil)
	if u.Scheme == "grpc" {
		by = insecure.NewCredentials()
	}
	conn, err := grpc.NewClient("passthrough:///"+net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), strconv.Itoa(443))), grpc.WithTransportCredentials(by),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return n.dial(ctx, "tcp", addr) }))
	if err != nil {
		return nil, fmt.Errorf("error dialing KMS endpoint %q: %w", endpoint, err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, n.w.Real(kmsTime))
	defer cancel()
	resp, err := call(kms.NewKMSServiceClient(conn), ctx, &kms.Request{NodeUuid: n.uuid(), Data: data})
	if err != nil {
		return nil, fmt.Errorf("KMS passphrase: %w", err)
	}
	return resp.GetData(), nil
}
