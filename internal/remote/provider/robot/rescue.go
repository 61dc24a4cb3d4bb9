package robot

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// ArmRescue implements provider.Driver. It first removes an existing activation: that may have other keys, and a server was once
// seen not to come back after an activation was merely confirmed.
func (d *Driver) ArmRescue(ctx context.Context, id string, key ssh.PublicKey) (string, error) {
	n, err := parseServerNumber(id)
	if err != nil {
		return "", err
	}
	replaced, err := d.armRescue(ctx, n, key)
	return replaced, wrapf(err, "enable rescue on server %s", id)
}

func (d *Driver) armRescue(ctx context.Context, n int64, key ssh.PublicKey) (replaced string, err error) {
	armed, err := d.api.Rescue(ctx, n)
	if err != nil {
		return "", err
	}

	fingerprint := ssh.FingerprintLegacyMD5(key)
	if armed.Active {
		if err := d.api.Deactivate(ctx, n, "rescue"); err != nil {
			return "", err
		}
		replaced = armed.describeIfNotOurs(fingerprint)
	}

	err = d.activate(ctx, n, fingerprint)
	switch {
	case hasCode(err, "INVALID_INPUT"): // an unknown fingerprint
		if err := d.ensureKey(ctx, provider.KeyName, key); err != nil {
			return replaced, err
		}
		return replaced, d.activate(ctx, n, fingerprint)
	case hasCode(err, "BOOT_ALREADY_ENABLED", "BOOT_BLOCKED"): // another boot configuration, or a concurrent activation
		other, err := d.deactivateAny(ctx, n)
		if err != nil {
			return replaced, err
		}
		return other, d.activate(ctx, n, fingerprint)
	}

	return replaced, err
}

// describeIfNotOurs describes the activation, or returns "" if it is for this key alone.
func (r Rescue) describeIfNotOurs(fingerprint string) string {
	var keys []string
	for _, k := range r.Keys {
		keys = append(keys, strings.TrimSpace(k.Key.Name+" "+k.Key.Fingerprint))
	}
	switch {
	case len(keys) == 0:
		return fmt.Sprintf("the system %v, with a password and no SSH key", r.OS)
	case len(keys) == 1 && r.Keys[0].Key.Fingerprint == fingerprint:
		return ""
	}
	return fmt.Sprintf("the system %v, for the SSH key %s", r.OS, strings.Join(keys, ", "))
}

// activate tries up to three times, because BOOT_ACTIVATION_FAILED is temporary.
func (d *Driver) activate(ctx context.Context, n int64, fingerprint string) error {
	tries := 0
	return wait.Until(ctx, "Robot to activate rescue", d.api.retryInterval, func(ctx context.Context) (bool, error) {
		err := d.api.ActivateRescue(ctx, n, fingerprint)
		if tries++; hasCode(err, "BOOT_ACTIVATION_FAILED") && tries < 3 {
			return false, nil
		}
		return err == nil, err
	})
}

func (d *Driver) deactivateAny(ctx context.Context, n int64) (replaced string, err error) {
	active, err := d.api.ActiveBoot(ctx, n)
	if err != nil {
		return "", err
	}
	if active == "" {
		active = "rescue" // Robot said that something is armed, so assume that it is this
	}
	return "the boot configuration " + active + ", which someone else activated", d.api.Deactivate(ctx, n, active)
}

// DisarmRescue implements provider.Driver.
func (d *Driver) DisarmRescue(ctx context.Context, id string, key ssh.PublicKey) error {
	n, err := parseServerNumber(id)
	if err != nil {
		return err
	}
	armed, err := d.api.Rescue(ctx, n)
	if err == nil && armed.Active && armed.describeIfNotOurs(ssh.FingerprintLegacyMD5(key)) == "" {
		err = d.api.Deactivate(ctx, n, "rescue")
	}
	return wrapf(err, "disable rescue on server %s", id)
}

// RescueArmed implements provider.Driver. Robot marks the activation as used when the server boots from the network: about 80 s
// after a reset, or five minutes on some boards.
func (d *Driver) RescueArmed(ctx context.Context, id string) (bool, error) {
	n, err := parseServerNumber(id)
	if err != nil {
		return false, err
	}
	r, err := d.api.Rescue(ctx, n)
	return r.Active, wrapf(err, "read boot settings of server %s", id)
}

// RescueHostKeys implements provider.Driver. The keys appear about 80 s after the reset, a few seconds before the rescue system
// answers. The boot time is in whole seconds by Robot's clock, and ours may be off by more than a boot takes.
func (d *Driver) RescueHostKeys(ctx context.Context, id string, since time.Time) ([]string, error) {
	n, err := parseServerNumber(id)
	if err != nil {
		return nil, err
	}
	last, err := d.api.LastRescue(ctx, n)
	if hasCode(err, "NOT_FOUND") { // never rescued
		return nil, nil
	}

	if err != nil {
		return nil, fmt.Errorf("read rescue host keys of server %s: %w", id, err)
	}
	booted, err := last.BootedAt(time.Now())
	if err != nil {
		return nil, malformedResponseError(resourcePath("/boot", n, "rescue", "last"), err)
	}

	if booted.Add(time.Duration(d.api.clockOffset.Load())).Before(since.Truncate(time.Second)) {
		return nil, nil
	}
	var keys []string
	for _, k := range last.HostKeys {
		keys = append(keys, "SHA256:"+strings.TrimRight(strings.TrimPrefix(k.Key.Fingerprint, "SHA256:"), "="))
	}
	return keys, nil
}
