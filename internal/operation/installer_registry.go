package operation

import (
	"context"
	"crypto/subtle"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// UpgradesInOneCall reports whether a node needs Talos' older upgrade call, which installs and reboots. Talos before 1.13 has no
// other. And only that call keeps the kernel arguments that the machine config adds to the image's, as long as
// https://github.com/siderolabs/talos/issues/13967 is open.
//
// Such a node gets an own installer from a registry only. Before 1.13 it cannot import an image. Since then, that call pulls the
// image once more after it has stopped the node's services. Source: talos internal/pkg/install/install.go.
func UpgradesInOneCall(talosVersion string, configKernelArgs []string) bool {
	return fleet.IsNewerMinor("v1.13.0", talosVersion) || len(configKernelArgs) > 0
}

// registryHost returns the manager's address as the first part of an image name.
func registryHost(manager *url.URL) string {
	host := strings.ToLower(manager.Host)
	switch {
	case strings.ContainsAny(host, ".:"):
		return host
	case manager.Scheme == "http": // without a dot or a port, it would name a repository at Docker Hub
		return host + ":80"
	}
	return host + ":443"
}

// checkRegistryReachable refuses a server that must pull its installer from the manager, and cannot.
func (r *Runner) checkRegistryReachable(s fleet.Server, talosVersion string, config []byte) error {
	args, err := machineconfig.InstallKernelArgs(config)
	if err != nil || !UpgradesInOneCall(talosVersion, args) {
		return err
	}
	otherWay := "Or upgrade to Talos 1.13 first, without custom extensions: from then on, the manager sends the installer"
	if !UpgradesInOneCall(talosVersion, nil) {
		otherWay = "Or move machine.install.extraKernelArgs from its patches into its schematic: then the manager sends the installer"
	}

	refused := func(why string) *fleet.Error {
		return fleet.Errorf(fleet.Refused, "Talos %s on %s must pull the installer with custom extensions from the manager, %s", talosVersion, s.Name, why).
			WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable})
	}
	manager, err := url.Parse(r.URL)
	switch {
	case err != nil || fleet.DefaultDelivery(r.URL, s) != fleet.Pull:
		return refused("which it cannot reach").WithHint("set HOST to an address at which the nodes reach the manager. %s", otherWay)
	case strings.Trim(manager.Path, "/") != "":
		return refused("whose address has a path").WithHint("set HOST to an address without a path, as registries require. %s", otherWay)
	case manager.Scheme == "https":
		return nil
	}

	host := registryHost(manager)
	if mirrored, err := machineconfig.HasRegistryMirror(config, host); err != nil || mirrored {
		return err
	}
	return refused("which has no TLS").WithHint("serve HOST with https://, or apply the recipe registry-mirrors with the mirror %s=http://%s. %s", host, host, otherWay)
}

// InstallerRoute is the pattern of ServeInstaller. It is the part of a registry's API that containerd needs to pull by digest.
const InstallerRoute = "GET /v2/own-extensions/{operation}/{token}/{kind}/{digest}"

// registryName returns the name under which a node pulls an installer from the manager. The digest protects a pull without TLS.
func (r *Runner) registryName(operationID, token, digest string) (string, error) {
	manager, err := url.Parse(r.URL)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s/own-extensions/%s/%s@%s", registryHost(manager), operationID, token, digest), nil
}

var installerToken = regexp.MustCompile(`(own-extensions/[0-9a-z]+/)[0-9a-z]+`)

// HideInstallerToken removes the secret part of an installer's name from the text of a node's error. It keeps the error's kind.
func HideInstallerToken(err error) error {
	if err == nil || !installerToken.MatchString(err.Error()) {
		return err
	}
	return fleet.Errorf(fleet.KindOf(err), "%s", installerToken.ReplaceAllString(err.Error(), "$1…"))
}

// ServeInstaller serves the installer of a running operation to a client that knows its token. An own extension may be private,
// and nodes have no login. Any replica can answer, because it builds the image if it lacks it.
func (r *Runner) ServeInstaller(w http.ResponseWriter, req *http.Request) {
	id, token := req.PathValue("operation"), req.PathValue("token")
	req.URL.Path, req.URL.RawPath = "/v2/installer/"+req.PathValue("kind")+"/"+req.PathValue("digest"), "" // a panic logs the path
	w.Header().Set("Cache-Control", "no-store")

	spec, err := r.installerOf(req.Context(), id, token)
	if fleet.KindOf(err) == fleet.NotFound {
		http.Error(w, "no such image: installer names are valid only while their operation runs", http.StatusNotFound)
		return
	}
	var image *installer.Image
	if err == nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(req.Context()), backgroundCallTimeout) // a node that gives up asks again
		defer cancel()
		image, err = r.Installers.Build(ctx, spec)
	}
	if err != nil {
		r.Log.Warn("installer not served", "operation", id, "error", err)
		http.Error(w, "the installer is not available: see the manager's log", http.StatusServiceUnavailable)
		return
	}
	image.ServeHTTP(w, req)
}

// installerOf returns the installer that a running operation offers under a token, or a NotFound error.
func (r *Runner) installerOf(ctx context.Context, operationID, token string) (installer.Spec, error) {
	notFound := fleet.Errorf(fleet.NotFound, "no such installer")
	if !fleet.IsID(operationID) {
		return installer.Spec{}, notFound
	}
	op, err := r.Store.Operation(ctx, operationID)
	if err != nil {
		return installer.Spec{}, err
	}
	t, _, err := InstallerKey.Read(ctx, r.Store, op.ID)
	if err == nil && (op.State.IsFinal() || t.Token == "" || subtle.ConstantTimeCompare([]byte(t.Token), []byte(token)) != 1) {
		return installer.Spec{}, notFound
	}
	return t.Spec, err
}
