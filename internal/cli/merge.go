package cli

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// mergeFunc merges a cluster's kubeconfig or talosconfig into an existing one and makes its context current. It replaces another
// cluster of the same name only with force.
type mergeFunc func(have, add []byte, force bool) ([]byte, error)

func mergeKubeconfig(existing, add []byte, force bool) ([]byte, error) {
	to, err := clientcmd.Load(existing)
	if err != nil {
		return nil, err
	}
	from, err := clientcmd.Load(add)
	if err != nil {
		return nil, err
	}
	for name, c := range from.Clusters {
		if old := to.Clusters[name]; old != nil && !force && !bytes.Equal(old.CertificateAuthorityData, c.CertificateAuthorityData) {
			return nil, nameConflictError(name)
		}
		if old := to.Clusters[name]; old != nil && old.Extensions[endpointExtension] != nil {
			setEndpoint(c, c.Server) // so that up still updates its context
		}
		to.Clusters[name] = c
	}
	for name, user := range from.AuthInfos {
		to.AuthInfos[name] = user
	}
	for name, context := range from.Contexts {
		to.Contexts[name] = context
	}
	to.CurrentContext = from.CurrentContext
	return clientcmd.Write(*to)
}

func mergeTalosconfig(existing, add []byte, force bool) ([]byte, error) {
	to, err := clientconfig.FromBytes(existing)
	if err != nil {
		return nil, err
	}
	from, err := clientconfig.FromBytes(add)
	if err != nil {
		return nil, err
	}
	for name, c := range from.Contexts {
		if old := to.Contexts[name]; old != nil && !force && old.CA != c.CA {
			return nil, nameConflictError(name)
		}
		if to.Contexts == nil {
			to.Contexts = map[string]*clientconfig.Context{}
		}
		to.Contexts[name] = c
	}
	to.Context = from.Context
	return to.Bytes()
}

// allowingRotatedCAs wraps merge so that it also replaces the entry of a cluster whose CAs were rotated. former holds the
// fingerprints of the previous CAs.
func allowingRotatedCAs(merge mergeFunc, former []string) mergeFunc {
	return func(existing, add []byte, force bool) ([]byte, error) {
		current, same := caFingerprints(existing), true
		for name, added := range caFingerprints(add) {
			same = same && slices.ContainsFunc(current[name], func(ca string) bool { return slices.Contains(former, ca) || slices.Contains(added, ca) })
		}
		return merge(existing, add, force || same)
	}
}

// caFingerprints returns the CA fingerprints in a talosconfig or kubeconfig, by context or cluster.
func caFingerprints(text []byte) map[string][]string {
	all := map[string][]string{}
	if file, err := clientconfig.FromBytes(text); err == nil && len(file.Contexts) > 0 {
		for name, c := range file.Contexts {
			ca, _ := base64.StdEncoding.DecodeString(c.CA) // an undecodable CA matches nothing
			all[name] = fleet.CertificateFingerprints(ca)
		}
	} else if file, err := clientcmd.Load(text); err == nil {
		for name, c := range file.Clusters {
			all[name] = fleet.CertificateFingerprints(c.CertificateAuthorityData)
		}
	}
	return all
}

// keepingCurrentContext wraps merge so that the file's current context stays unchanged.
func keepingCurrentContext(merge mergeFunc) mergeFunc {
	return func(existing, add []byte, force bool) ([]byte, error) {
		text, err := merge(existing, add, force)
		if err != nil {
			return nil, err
		}
		if before, err := clientconfig.FromBytes(existing); err == nil && len(before.Contexts) > 0 {
			after, err := clientconfig.FromBytes(text)
			if err != nil {
				return nil, err
			}
			after.Context = before.Context
			return after.Bytes()
		}
		before, err := clientcmd.Load(existing)
		if err != nil {
			return nil, err
		}
		after, err := clientcmd.Load(text)
		if err != nil {
			return nil, err
		}
		after.CurrentContext = before.CurrentContext
		return clientcmd.Write(*after)
	}
}

func nameConflictError(name string) error {
	return fleet.Errorf(fleet.Refused, "it has another cluster named %s", name).WithHint("name another file, or replace that cluster in it with --force")
}

// prepareConfigPath returns the file that kubectl or talosctl reads: the first path in envVar, or else homePath in the home
// directory. In that case it creates the parent directory.
func prepareConfigPath(envVar string, homePath ...string) (string, error) {
	if files := filepath.SplitList(os.Getenv(envVar)); len(files) > 0 && files[0] != "" {
		return files[0], nil
	}
	dir, err := os.UserHomeDir()
	if err != nil {
		return "", &term.UsageError{Text: "--merge: " + err.Error(), Hint: "name the file with -f"}
	}
	file := filepath.Join(append([]string{dir}, homePath...)...)
	return file, wrapWriteError(os.MkdirAll(filepath.Dir(file), 0o700))
}
