package cli

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// merged is a kubeconfig or talosconfig with the one of a cluster in it, whose context is the current one from then on. What
// it had of another cluster of the same name is replaced only with force.
type merged func(have, add []byte, force bool) ([]byte, error)

func mergeKubeconfig(have, add []byte, force bool) ([]byte, error) {
	to, err := clientcmd.Load(have)
	if err != nil {
		return nil, err
	}
	from, err := clientcmd.Load(add)
	if err != nil {
		return nil, err
	}
	for name, c := range from.Clusters {
		if old := to.Clusters[name]; old != nil && !force && !bytes.Equal(old.CertificateAuthorityData, c.CertificateAuthorityData) {
			return nil, namesake(name)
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

func mergeTalosconfig(have, add []byte, force bool) ([]byte, error) {
	to, err := clientconfig.FromBytes(have)
	if err != nil {
		return nil, err
	}
	from, err := clientconfig.FromBytes(add)
	if err != nil {
		return nil, err
	}
	for name, c := range from.Contexts {
		if old := to.Contexts[name]; old != nil && !force && old.CA != c.CA {
			return nil, namesake(name)
		}
		if to.Contexts == nil {
			to.Contexts = map[string]*clientconfig.Context{}
		}
		to.Contexts[name] = c
	}
	to.Context = from.Context
	return to.Bytes()
}

// renewing has a merge replace the entry of a cluster that has exchanged its authorities since. former are the fingerprints of its earlier ones.
func renewing(merge merged, former []string) merged {
	return func(have, add []byte, force bool) ([]byte, error) {
		had, same := authoritiesIn(have), true
		for name, now := range authoritiesIn(add) {
			same = same && slices.ContainsFunc(had[name], func(ca string) bool { return slices.Contains(former, ca) || slices.Contains(now, ca) })
		}
		return merge(have, add, force || same)
	}
}

// authoritiesIn returns the fingerprints of the authorities in a talosconfig or kubeconfig, by context or cluster.
func authoritiesIn(text []byte) map[string][]string {
	all := map[string][]string{}
	if file, err := clientconfig.FromBytes(text); err == nil && len(file.Contexts) > 0 {
		for name, c := range file.Contexts {
			ca, _ := base64.StdEncoding.DecodeString(c.CA) // what cannot be read matches none
			all[name] = fleet.Fingerprints(ca)
		}
	} else if file, err := clientcmd.Load(text); err == nil {
		for name, c := range file.Clusters {
			all[name] = fleet.Fingerprints(c.CertificateAuthorityData)
		}
	}
	return all
}

// staying has the file keep its current context.
func staying(merge merged) merged {
	return func(have, add []byte, force bool) ([]byte, error) {
		text, err := merge(have, add, force)
		if err != nil {
			return nil, err
		}
		if was, err := clientconfig.FromBytes(have); err == nil && len(was.Contexts) > 0 {
			is, err := clientconfig.FromBytes(text)
			if err != nil {
				return nil, err
			}
			is.Context = was.Context
			return is.Bytes()
		}
		was, err := clientcmd.Load(have)
		if err != nil {
			return nil, err
		}
		is, err := clientcmd.Load(text)
		if err != nil {
			return nil, err
		}
		is.CurrentContext = was.CurrentContext
		return clientcmd.Write(*is)
	}
}

func namesake(name string) error {
	return fleet.Errorf(fleet.Refused, "it has another cluster that is called %s", name).WithHint("name another file, or replace that cluster in it with --force")
}

// usual is the file that kubectl or talosctl reads: the one of the variable, or the one in the home folder.
func usual(variable string, home ...string) (string, error) {
	if files := filepath.SplitList(os.Getenv(variable)); len(files) > 0 && files[0] != "" {
		return files[0], nil
	}
	dir, err := os.UserHomeDir()
	if err != nil {
		return "", &usage{text: "--merge: " + err.Error(), hint: "name the file with -f"}
	}
	file := filepath.Join(append([]string{dir}, home...)...)
	return file, unwritable(os.MkdirAll(filepath.Dir(file), 0o700))
}
