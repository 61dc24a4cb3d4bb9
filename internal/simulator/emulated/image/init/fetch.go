package main

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
)

// previewSize is how many bytes of a response an event includes.
const previewSize = 160

// fetchConfig downloads the config as Talos does (pkg/download, platform/metal). It retries with backoff on any status but 200
// and 204, and expands the URL again for each attempt.
func (m *machine) fetchConfig(source string) error {
	for delay := time.Second; ; delay = min(2*delay, 30*time.Second) {
		address, err := m.expandURL(source)
		if err != nil {
			return err
		}
		if m.tryFetch(address) {
			return nil
		}
		time.Sleep(delay)
	}
}

func (m *machine) tryFetch(address string) (done bool) {
	client := http.Client{Timeout: 90 * time.Second}
	resp, err := client.Get(address)
	if err != nil {
		m.report(console.Event{Name: console.Refused, URL: address, Text: err.Error()})
		return false
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	e := console.Event{Name: console.Config, URL: address, Status: resp.StatusCode, Bytes: len(body), Text: string(body[:min(len(body), previewSize)])}
	if err != nil {
		e.Text = err.Error()
	}
	if err != nil || resp.StatusCode != http.StatusOK {
		e.Name = console.Refused
		m.report(e)
		return resp.StatusCode == http.StatusNoContent // Talos treats this as an empty config
	}
	sum := sha256.Sum256(body)
	e.SHA256 = hex.EncodeToString(sum[:])
	m.report(e)
	return true
}

// expandURL replaces the variables in the URL's query (platform/metal/url): ${uuid}, ${serial}, ${mac}, ${hostname} and ${code},
// case-insensitively, and an empty "uuid=". Talos waits 90 s for a missing value before it continues; expandURL does not wait.
func (m *machine) expandURL(source string) (string, error) {
	u, err := url.Parse(source)
	if err != nil {
		return "", fmt.Errorf("talos.config: %w", err)
	}
	name, _ := os.Hostname()
	values := map[string]string{"uuid": m.uuid, "serial": m.serialNumber, "mac": m.nic.HardwareAddr.String(), "hostname": name, "code": m.meta[keyCode]}
	query, changed := u.Query(), false
	for key, list := range query {
		if key == "uuid" && (len(list) != 1 || strings.TrimSpace(list[0]) == "") {
			query.Set(key, m.uuid)
			changed = true
			continue
		}
		for i, text := range list {
			for variable, value := range values {
				pattern := regexp.MustCompile(`(?i)\$\{` + variable + `\}`)
				switch {
				case !pattern.MatchString(text):
				case value == "":
					changed = true
					m.report(console.Event{Name: console.Waiting, Text: "the variable ${" + variable + "} to have a value"})
				default:
					changed = true
					text = pattern.ReplaceAllLiteralString(text, value)
				}
			}
			list[i] = text
		}
	}

	if !changed {
		return source, nil
	}
	u.RawQuery = query.Encode()
	return u.String(), nil
}
