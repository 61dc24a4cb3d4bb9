package talosnode

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Timeouts for one config download and for all attempts together (Talos pkg/machinery/constants).
const (
	downloadAttemptTimeout = 3 * time.Minute
	downloadTimeout        = 3 * time.Hour
)

// errNoSource means that a source has no config, which is not a failure.
var errNoSource = errors.New("no config source")

type configSource struct {
	name string
	get  func(context.Context) ([]byte, error)
}

// waitForConfig returns when the node has a bootable config, either from a source or applied in maintenance mode.
func (n *node) waitForConfig(ctx context.Context) error {
	if !n.waitOnline(ctx) {
		return ctx.Err()
	}
	for !n.tryAcquireConfig(ctx) { // a failing source is retried, so the node never reaches maintenance mode
		if !n.sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
	if n.isConfigured() {
		n.markConfigComplete()
		return nil
	}
	return n.runMaintenance(ctx)
}

// runMaintenance serves the maintenance API until a complete config is applied.
func (n *node) runMaintenance(ctx context.Context) error {
	n.mu.Lock()
	n.inMaintenance = true
	n.mu.Unlock()
	n.events.publish(&machine.TaskEvent{Task: "runningMaintenance", Action: machine.TaskEvent_START}, "")
	n.status.setMaintenance(true)
	n.api.notifyModeChange()
	select {
	case <-n.configReady:
	case <-ctx.Done():
		return ctx.Err()
	}
	n.mu.Lock()
	n.inMaintenance = false
	n.mu.Unlock()
	n.events.publish(&machine.TaskEvent{Task: "runningMaintenance", Action: machine.TaskEvent_STOP}, "")
	n.status.setMaintenance(false)
	n.publishAddressEvent()
	n.api.notifyModeChange()
	return nil
}

func (n *node) waitOnline(ctx context.Context) bool {
	for {
		n.mu.Lock()
		online := n.online
		n.mu.Unlock()
		if online {
			return true
		}
		if !n.sleep(ctx, stepTime) {
			return false
		}
	}
}

// tryAcquireConfig reads the sources until it has enough documents to boot. It returns false if a source fails.
func (n *node) tryAcquireConfig(ctx context.Context) bool {
	var found config.Provider
	fromDisk := false // a config from disk is not written back, so the node publishes no persistent config
	for _, s := range n.configSources() {
		data, err := s.get(ctx)
		if errors.Is(err, errNoSource) {
			continue
		}
		next, err := n.parseAcquiredConfig(s, data, err)
		if err != nil {
			n.log("machined", "failed to acquire config via %s: %v", s.name, err)
			return false
		}
		found, fromDisk = mergeConfigs(found, next), s.name == "state"
		n.log("machined", "machine config loaded successfully, sources %s", s.name)
		if found.CompleteForBoot() || s.name == "state" {
			break
		}
	}

	if found != nil {
		n.setConfig(found)
		if found.CompleteForBoot() && !fromDisk {
			if err := n.persistConfig(found); err != nil {
				n.log("machined", "failed to write the config to %s: %v", stateLabel, err)
				return false
			}
		}
	}

	return true
}

func (n *node) parseAcquiredConfig(source configSource, data []byte, acquireErr error) (config.Provider, error) {
	if acquireErr != nil {
		return nil, acquireErr
	}
	if http.DetectContentType(data) == "application/x-gzip" {
		if data, acquireErr = gunzip(data); acquireErr != nil {
			return nil, acquireErr
		}
	}
	cfg, acquireErr := n.parseConfig(data)
	if acquireErr != nil {
		return nil, acquireErr
	}
	_, acquireErr = n.validateConfig(cfg, source.name != "state") // also if Talos is installed already
	return cfg, acquireErr
}

func (n *node) configSources() []configSource {
	return []configSource{
		{"state", n.readStateConfig},
		{"cmdline-early", n.cmdlineConfigReader("talos.config.early")},
		{n.bootInfo.Platform, n.readPlatformConfig},
		{"cmdline-late", n.cmdlineConfigReader("talos.config.inline")},
	}
}

func (n *node) readStateConfig(ctx context.Context) ([]byte, error) {
	if err := n.openStatePartition(ctx); err != nil {
		return nil, err
	}
	if data := n.readFile(stateLabel, configFile); len(data) > 0 {
		return data, nil
	}
	return nil, errNoSource
}

// cmdlineConfigReader returns a reader for a config embedded in a kernel argument (zstd, then base64).
func (n *node) cmdlineConfigReader(key string) func(context.Context) ([]byte, error) {
	return func(context.Context) ([]byte, error) {
		encoded, _ := n.bootInfo.KernelArg(key)
		if encoded == "" {
			return nil, errNoSource
		}
		raw, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil {
			return nil, err
		}
		r, err := zstd.NewReader(bytes.NewReader(raw))
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return io.ReadAll(r)
	}
}

func (n *node) readPlatformConfig(ctx context.Context) ([]byte, error) {
	if n.bootInfo.Platform == "hcloud" {
		return n.readUserData()
	}
	configURL, _ := n.bootInfo.KernelArg("talos.config")
	if configURL == "" || configURL == "none" || configURL == "metal-iso" {
		return nil, errNoSource
	}
	return n.downloadConfig(ctx, configURL)
}

// readUserData returns the Cloud server's user data, decoding base64 if necessary.
func (n *node) readUserData() ([]byte, error) {
	if n.env.UserData == nil {
		return nil, errNoSource
	}
	data := n.env.UserData(n.machine)
	if len(data) == 0 {
		return nil, errNoSource
	}
	if raw, err := base64.StdEncoding.DecodeString(string(data)); err == nil {
		return raw, nil
	}
	return data, nil
}

// downloadConfig fetches a config. It retries any status but 200 and 204 with exponential backoff, for three hours (Talos
// pkg/download). A 204 is an empty config, which the loader then rejects.
func (n *node) downloadConfig(ctx context.Context, rawURL string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, n.world.RealDuration(downloadTimeout))
	defer cancel()
	client := &http.Client{Transport: &http.Transport{DialContext: n.dial, DisableKeepAlives: true}}
	for attempt := 1; ; attempt++ {
		expanded, err := expandConfigURL(rawURL, n.urlVariables())
		if err != nil {
			return nil, err
		}
		n.log("machined", "fetching machine config from: %q", expanded)
		data, err := n.fetchConfigOnce(ctx, client, expanded)
		if err == nil {
			return data, nil
		}
		n.log("machined", "retrying error: failed to download config from %q: %v", rawURL, err)
		pause := time.Duration((math.Pow(2, float64(attempt))-1)/2) * time.Second
		if !n.sleep(ctx, pause+rand.N(time.Second)) {
			return nil, err
		}
	}
}

func (n *node) fetchConfigOnce(ctx context.Context, client *http.Client, rawURL string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, n.world.RealTimeout(downloadAttemptTimeout))
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, rawURL, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNoContent {
		return nil, nil
	}
	if resp.StatusCode != http.StatusOK {
		preview, _ := io.ReadAll(io.LimitReader(resp.Body, 32))
		return nil, fmt.Errorf("failed to download config, status code %d, body %q", resp.StatusCode, preview)
	}
	return io.ReadAll(resp.Body)
}

func (n *node) urlVariables() map[string]string {
	return map[string]string{
		"uuid": n.uuid(), "serial": n.machine.Serial, "mac": n.machine.MAC,
		"hostname": n.hostname(), "code": n.metaValue(world.MetaDownloadURLCode),
	}
}

func gunzip(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// mergeConfigs combines the documents of two sources. The later source wins.
func mergeConfigs(earlier, later config.Provider) config.Provider {
	if earlier == nil {
		return later
	}
	docs := later.Documents()
	for _, d := range earlier.Documents() {
		if !later.Has(d.Kind()) {
			docs = append(docs, d)
		}
	}
	merged, err := container.New(docs...)
	if err != nil {
		return later
	}
	return merged
}
