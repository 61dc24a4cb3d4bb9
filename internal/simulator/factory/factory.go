// Package factory simulates the Image Factory's HTTP API (siderolabs/image-factory v1.5.0, internal/frontend/http and api.md in
// its docs) and serves small simulated Talos images, installers among them. Schematic IDs use the real computation, so they equal those of
// factory.talos.dev. It does not serve secure boot disk images or installer tarballs, and cosign finds no signatures.
package factory

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/blang/semver/v4"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// VanillaID is the ID of the schematic without customizations. Every factory knows it.
const VanillaID = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"

// Faults lists the failures to inject. The zero value is a healthy factory. A counter gives how many more times a failure
// occurs; a negative one means always.
type Faults struct {
	Outage         int   // requests answered 503
	ImageMissing   int   // image requests answered 404
	ImageError     int   // image requests answered 500
	Corrupt        int   // images with a flipped byte in the middle
	Truncated      int   // downloads that break off halfway
	RegistryDown   int   // registry requests whose connection closes without an answer
	BytesPerSecond int64 // download speed in simulated time; 0: unlimited
}

type Options struct {
	// URL is the factory's own address in responses; default http://factory.sim.
	URL string
	// Redirect answers image requests with a 302 to another local path, like the real factory's redirect to its CDN.
	Redirect bool
	Faults   Faults
}

// Factory is a simulated Image Factory. It implements http.Handler.
type Factory struct {
	world *world.World
	opts  Options
	mux   *http.ServeMux

	mu         sync.Mutex
	faults     Faults
	schematics map[string]Schematic
	assets     map[string]*asset
	installers map[string]v1.Hash // by REPOSITORY:TAG
	blobs      installerimage.Blobs
}

// New returns a factory that knows the vanilla schematic.
func New(w *world.World, o Options) *Factory {
	if o.URL == "" {
		o.URL = "http://factory.sim"
	}
	f := &Factory{
		world: w, opts: o, faults: o.Faults, mux: http.NewServeMux(),
		schematics: map[string]Schematic{VanillaID: {}}, assets: map[string]*asset{},
		installers: map[string]v1.Hash{}, blobs: installerimage.Blobs{},
	}
	f.addRoute("GET /healthz", func(http.ResponseWriter, *http.Request) error { return nil })
	f.addRoute("POST /schematics", f.createSchematic)
	f.addRoute("GET /schematics/{schematic}", f.getSchematic)
	f.addRoute("GET /versions", f.listVersions)
	f.addRoute("GET /version/{version}/extensions/official", f.listExtensions)
	f.addRoute("GET /version/{version}/overlays/official", f.listOverlays)
	f.addRoute("GET /image/{schematic}/{version}/{path}", f.serveImage)
	f.addRoute("GET /cdn/{schematic}/{version}/{path}", f.serveImage)
	f.addRoute("GET /pxe/{schematic}/{version}/{path}", f.servePXE)
	f.addRoute("GET /talosctl/{version}", f.listTalosctl)
	f.mux.HandleFunc("GET /v2/{$}", f.serveRegistry)
	f.mux.HandleFunc("GET /v2/{name}/{schematic}/{kind}/{reference}", f.serveRegistry)
	return f
}

func (f *Factory) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if f.takeFault(func(x *Faults) *int { return &x.Outage }) {
		http.Error(w, "service unavailable", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Server", "Image Factory v1.5.0")
	f.mux.ServeHTTP(w, r)
}

// SetFaults calls change to modify the factory's faults under its lock.
func (f *Factory) SetFaults(change func(*Faults)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.faults)
}

// takeFault reports whether a fault fires now, and decrements its counter.
func (f *Factory) takeFault(counter func(*Faults) *int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := counter(&f.faults)
	if *n > 0 {
		*n--
		return true
	}
	return *n < 0
}

// httpError is an error with an HTTP status. Any other error becomes a 500 without details.
type httpError struct {
	status int
	text   string
}

func (e httpError) Error() string { return e.text }

func (f *Factory) addRoute(pattern string, h func(http.ResponseWriter, *http.Request) error) {
	f.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		err := h(w, r)
		var httpErr httpError
		switch {
		case err == nil:
		case errors.As(err, &httpErr):
			http.Error(w, httpErr.text, httpErr.status)
		default:
			http.Error(w, "internal server error", http.StatusInternalServerError)
		}
	})
}

func (f *Factory) createSchematic(w http.ResponseWriter, r *http.Request) error {
	data, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil {
		return err
	}
	s, err := parseSchematic(data)
	if err != nil {
		return err
	}
	id, err := f.AddSchematic(s)
	if err != nil {
		return err
	}
	_, text, err := s.canonical()
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	return json.NewEncoder(w).Encode(map[string]string{"id": id, "schematic": string(text)})
}

// AddSchematic stores a schematic and returns its ID.
func (f *Factory) AddSchematic(s Schematic) (string, error) {
	id, _, err := s.canonical()
	if err != nil {
		return "", err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.schematics[id] = s
	return id, nil
}

func (f *Factory) findSchematic(id string) (Schematic, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s, ok := f.schematics[id]
	if !ok {
		return s, httpError{http.StatusNotFound, fmt.Sprintf("schematic ID %q not found", id)}
	}
	return s, nil
}

func (f *Factory) getSchematic(w http.ResponseWriter, r *http.Request) error {
	s, err := f.findSchematic(r.PathValue("schematic"))
	if err != nil {
		return httpError{http.StatusNotFound, "schematic not found"}
	}
	_, data, err := s.canonical()
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/yaml")
	_, err = w.Write(data)
	return err
}

// listVersions lists the available versions. With ?broken=true it lists the known broken ones, which is none.
func (f *Factory) listVersions(w http.ResponseWriter, r *http.Request) error {
	if r.URL.Query().Get("broken") == "true" {
		return json.NewEncoder(w).Encode([]string{})
	}
	return json.NewEncoder(w).Encode(Versions())
}

// versionParam parses the version in the path, with or without its "v". A malformed version causes a 500, as in the real factory.
func versionParam(r *http.Request) (string, error) {
	v, err := semver.Parse(strings.TrimPrefix(r.PathValue("version"), "v"))
	if err != nil {
		return "", fmt.Errorf("error parsing version: %w", err)
	}
	return "v" + v.String(), nil
}

// checkVersion returns a 404 error for a version that the factory does not offer.
func checkVersion(v string) error {
	if !slices.Contains(Versions(), v) {
		return httpError{http.StatusNotFound, fmt.Sprintf("version %s is not available", strings.TrimPrefix(v, "v"))}
	}
	return nil
}

func (f *Factory) listExtensions(w http.ResponseWriter, r *http.Request) error {
	v, err := versionParam(r)
	if err != nil {
		return err
	}
	if err := checkVersion(v); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(Extensions(v))
}

func (f *Factory) listOverlays(w http.ResponseWriter, r *http.Request) error {
	v, err := versionParam(r)
	if err != nil {
		return err
	}
	if !quirks.New(v).SupportsOverlay() {
		return json.NewEncoder(w).Encode([]OfficialOverlay{})
	}
	if err := checkVersion(v); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(Overlays(v))
}

func (f *Factory) listTalosctl(w http.ResponseWriter, r *http.Request) error {
	v, err := versionParam(r)
	if err != nil {
		return err
	}
	if err := checkVersion(v); err != nil {
		return err
	}
	var urls []string
	for _, name := range []string{"darwin-amd64", "darwin-arm64", "linux-amd64", "linux-arm64", "windows-amd64.exe"} {
		urls = append(urls, fmt.Sprintf("%s/talosctl/%s/talosctl-%s", f.opts.URL, v, name))
	}
	return json.NewEncoder(w).Encode(urls)
}

// servePXE serves the script from internal/frontend/http/standard.ipxe.
func (f *Factory) servePXE(w http.ResponseWriter, r *http.Request) error {
	id, path := r.PathValue("schematic"), r.PathValue("path")
	v, err := versionParam(r)
	if err != nil {
		return err
	}
	platform, arch, ok := strings.Cut(path, "-")
	if !ok {
		return httpError{http.StatusBadRequest, fmt.Sprintf("invalid platform-arch: %q", path)}
	}
	spec, err := f.ImageSpec(id, v, platform, arch)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "#!ipxe\n\nimgfree\nkernel %[1]s/image/%[2]s/%[3]s/kernel-%[4]s %[5]s\ninitrd %[1]s/image/%[2]s/%[3]s/initramfs-%[4]s.xz\nboot\n",
		f.opts.URL, id, v, arch, spec.Cmdline())
	return err
}
