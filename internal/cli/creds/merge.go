package creds

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// MergeFunc merges a cluster's kubeconfig or talosconfig into an existing one and makes its context current. It replaces another
// cluster of the same name only with force.
type MergeFunc func(have, add []byte, force bool) ([]byte, error)

// MergeKubeconfig is the MergeFunc for kubeconfigs.
func MergeKubeconfig(existing, add []byte, force bool) ([]byte, error) {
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
			return nil, NameConflictError(name)
		}
		if old := to.Clusters[name]; old != nil && old.Extensions[endpointExtension] != nil {
			SetEndpoint(c, c.Server) // so that up still updates its context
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

// MergeTalosconfig is the MergeFunc for talosconfigs.
func MergeTalosconfig(existing, add []byte, force bool) ([]byte, error) {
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
			return nil, NameConflictError(name)
		}
		if to.Contexts == nil {
			to.Contexts = map[string]*clientconfig.Context{}
		}
		to.Contexts[name] = c
	}
	to.Context = from.Context
	return to.Bytes()
}

// AllowingRotatedCAs wraps merge so that it also replaces the entry of a cluster whose CAs were rotated. former holds the
// fingerprints of the previous CAs.
func AllowingRotatedCAs(merge MergeFunc, former []string) MergeFunc {
	return func(existing, add []byte, force bool) ([]byte, error) {
		current, same := CAFingerprints(existing), true
		for name, added := range CAFingerprints(add) {
			same = same && slices.ContainsFunc(current[name], func(ca string) bool { return slices.Contains(former, ca) || slices.Contains(added, ca) })
		}
		return merge(existing, add, force || same)
	}
}

// CAFingerprints returns the CA fingerprints in a talosconfig or kubeconfig, by context or cluster.
func CAFingerprints(text []byte) map[string][]string {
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

// KeepingCurrentContext wraps merge so that the file's current context stays unchanged.
func KeepingCurrentContext(merge MergeFunc) MergeFunc {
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

// NameConflictError refuses to replace another cluster of the same name.
func NameConflictError(name string) error {
	return fleet.Errorf(fleet.Refused, "it contains a different cluster named %s", name).WithHint("specify another file, or replace that cluster with --force")
}

// PrepareConfigPath returns the file that kubectl or talosctl reads: the first path in envVar, or else homePath in the home
// directory. In that case it creates the parent directory.
func PrepareConfigPath(envVar string, homePath ...string) (string, error) {
	if files := filepath.SplitList(os.Getenv(envVar)); len(files) > 0 && files[0] != "" {
		return files[0], WrapWriteError(os.MkdirAll(filepath.Dir(files[0]), 0o700))
	}
	dir, err := os.UserHomeDir()
	if err != nil {
		return "", &term.UsageError{Text: "--merge: " + err.Error(), Hint: "specify the file with -f"}
	}
	file := filepath.Join(append([]string{dir}, homePath...)...)
	return file, WrapWriteError(os.MkdirAll(filepath.Dir(file), 0o700))
}

// MergeWithFile returns the contents of file with the credentials in text merged in. It writes nothing.
func MergeWithFile(merge MergeFunc, file string, text []byte, force bool) ([]byte, error) {
	existing, err := ReadMergeTarget(file)
	if err == nil && existing != nil {
		text, err = merge(existing, text, force)
	}
	return text, WrapMergeError(file, err)
}

// ReadMergeTarget returns nil for a file that is missing or empty.
func ReadMergeTarget(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(bytes.TrimSpace(text)) == 0 {
		return nil, nil
	}
	return incoming.Normalize(text), err
}

// WrapMergeError adds the name of the file and a hint to err.
func WrapMergeError(file string, err error) error {
	if err != nil && fleet.KindOf(err) == fleet.Internal {
		err = fleet.Errorf(fleet.Invalid, "%w", err).WithHint("specify another file with -f")
	}
	return clierr.WithFileName(file, err)
}
