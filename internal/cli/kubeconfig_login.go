package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientauth "k8s.io/client-go/pkg/apis/clientauthentication/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// kubectlReuse leaves five of a certificate's 30 minutes for the manager to be away.
const kubectlReuse = 25 * time.Minute

// loginKubeconfig returns a kubeconfig without secrets. It fetches a certificate, which proves that the kubeconfig will get one.
func (p *program) loginKubeconfig(ctx context.Context, c *client.Client, cluster string, merge bool) ([]byte, error) {
	_, public, err := generateKey()
	if err != nil {
		return nil, err
	}
	cert, err := c.IssueCertificate(ctx, cluster, client.NewCertificate{Opens: string(fleet.KubernetesAPI), PublicKey: public})
	if err != nil {
		return nil, err
	}

	p.Notef("kubectl will act as %s, for as long as you have that role", cert.As)
	if p.token != "" {
		p.Notef("warning: the kubeconfig does not store --token: it uses your login, or TALOS_MANAGER_TOKEN")
	}
	return machineconfig.LoginKubeconfig{
		Cluster: cert.Cluster, Endpoint: cmp.Or(cert.Endpoints...), CAs: []byte(cert.Authorities),
		Program: p.kubeconfigCommand(merge), ManagerURL: c.URL(), Context: p.context,
	}.Bytes()
}

// kubeconfigCommand returns how a kubeconfig runs this binary. A separate file has its bare name, so that a team can share it. The
// user's own, merged file has a full path, because desktop applications have a short PATH.
func (p *program) kubeconfigCommand(merge bool) string {
	const name = "talos-manager"
	own, err := os.Executable()
	if err != nil {
		return name
	}
	link, _ := exec.LookPath(name) // preferred to its target, which a package manager moves at each upgrade
	a, _ := os.Stat(own)
	b, _ := os.Stat(link)
	switch inPath := filepath.IsAbs(link) && os.SameFile(a, b); {
	case inPath && merge:
		return link
	case inPath:
		return name
	case !merge:
		p.Notef("warning: this binary is not in your PATH, so the kubeconfig uses its absolute path and works only on this machine")
	}
	return own
}

func (p *program) clusterCredential() *cobra.Command {
	return &cobra.Command{
		Use: "credential CLUSTER --url URL", Short: "Print a 30-minute certificate for kubectl", Hidden: true,
		Long: `Print a key and certificate as a client-go exec credential. A kubeconfig from "cluster kubeconfig --login"
runs this command. It never prompts.`,
		Example: "  talos-manager cluster credential prod --url https://manager.example.com", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			p.agent = client.KubeconfigAgent
			manager, err := p.ownLogin()
			if err != nil {
				return err
			}
			apiVersion, cas := readExecInfo()
			pair, err := p.certificate(cmd.Context(), certificateRequest{manager: manager, cluster: args[0], api: fleet.KubernetesAPI, cas: cas, reuse: kubectlReuse})
			if err != nil {
				return err
			}

			if lacksCA(cas, []byte(pair.Authorities)) {
				p.Notef("warning: cluster %s has a new CA, which this kubeconfig lacks", args[0])
				p.Notef("hint: %s", fleet.Command("cluster kubeconfig", args[0], "--login", "--merge"))
			}
			return json.NewEncoder(p.Out).Encode(clientauth.ExecCredential{
				TypeMeta: metav1.TypeMeta{Kind: "ExecCredential", APIVersion: apiVersion},
				Status:   &clientauth.ExecCredentialStatus{ExpirationTimestamp: &metav1.Time{Time: pair.UsableUntil}, ClientCertificateData: pair.Certificate.Certificate, ClientKeyData: pair.Key},
			})
		},
	}
}

// readExecInfo returns the version of the protocol that the client speaks, and the CAs of its kubeconfig if it tells them. The
// versions v1 and v1beta1 have the same fields.
func readExecInfo() (apiVersion string, cas []byte) {
	var info clientauth.ExecCredential
	if json.Unmarshal([]byte(os.Getenv("KUBERNETES_EXEC_INFO")), &info) == nil && info.Spec.Cluster != nil {
		cas = info.Spec.Cluster.CertificateAuthorityData
	}
	return cmp.Or(info.APIVersion, clientauth.SchemeGroupVersion.String()), cas
}

func lacksCA(have, want []byte) bool {
	known := fleet.CertificateFingerprints(have)
	return len(known) > 0 && slices.ContainsFunc(fleet.CertificateFingerprints(want), func(ca string) bool { return !slices.Contains(known, ca) })
}

// ownLogin returns the manager of --url with a token that belongs to it. A kubeconfig supplies that flag, and may be another
// manager's. So unlike other commands, it sends TALOS_MANAGER_TOKEN only to the manager that the token is used for without the flag.
func (p *program) ownLogin() (client.Options, error) {
	if p.url == "" {
		return client.Options{}, &term.UsageError{Text: "cluster credential: --url is missing", Hint: "a kubeconfig from cluster kubeconfig --login has it"}
	}
	all, err := contexts.Read()
	usual := cmp.Or(os.Getenv("TALOS_MANAGER_URL"), all.Contexts[all.Context].URL)

	var logins []contexts.Manager
	if named, ok := all.Contexts[p.context]; ok {
		logins = append(logins, named)
	}
	logins = append(logins, contexts.Manager{URL: usual, Token: os.Getenv("TALOS_MANAGER_TOKEN")}, all.Contexts[all.Context])
	for _, name := range slices.Sorted(maps.Keys(all.Contexts)) {
		logins = append(logins, all.Contexts[name])
	}
	for _, login := range logins {
		if login.Token != "" && contexts.SameAddress(login.URL, p.url) {
			return client.Options{URL: p.url, Token: login.Token}, nil
		}
	}

	if err != nil {
		return client.Options{}, err
	}
	return client.Options{}, fleet.Errorf(fleet.Unauthorized, "you are not logged in to the manager at %s", p.url).
		WithHint("log in: talos-manager login --url %s; or set TALOS_MANAGER_URL to that address, and TALOS_MANAGER_TOKEN", p.url)
}
