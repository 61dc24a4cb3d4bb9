package addons_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

func withToken(token string, consent bool) client.AddonChange {
	change := upgrade
	change.Token, change.ShareToken = token, consent
	return change
}

func encoded(token string) string { return base64.StdEncoding.EncodeToString([]byte(token)) }

func TestANewTokenRestartsBothControllersOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		first, second := operationtest.CloudToken, operationtest.SecondCloudToken
		l.wantRefusal(hccm, client.AddonChange{Action: client.AddonInstall}, "--share-token")
		l.wantAbsent(secretPath)
		plans := []client.AddonPlan{l.change(hccm, install), l.change(csi, install)}
		l.wantText(l.get(secretPath), encoded(first))

		l.wantRefusal(hccm, withToken(operationtest.OtherProjectToken, true), "another project")
		l.wantRefusal(hccm, withToken(second, false), "--share-token")
		plans = append(plans, l.change(hccm, withToken(second, true)), l.change(csi, withToken(second, true)))
		l.change(csi, withToken("", true)) // consent alone does not go back to the account's token
		l.wantText(l.get(secretPath), encoded(second))
		l.wantText(l.get(hccmPath), `"generation":2`)
		l.wantText(l.get(csiPath), `"generation":2`)

		config := managetest.OK(l.Ops.Renderer.MachineConfig(t.Context(), l.Server(t, "control-plane-1")))(t)
		text := fmt.Sprint(plans, l.listed(hccm), l.change(csi, detach), l.publicRecords(), string(config.YAML))
		for _, secret := range []string{first, second, encoded(first), encoded(second)} {
			if strings.Contains(text, secret) {
				t.Errorf("token %s is revealed", secret)
			}
		}
	})
}

func TestARotatedAccountTokenIsNoticed(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		l.change(hccm, install)
		l.change(csi, install)
		rotated := client.Credentials{Token: operationtest.SecondCloudToken}
		l.must(l.Manager.RotateCredentials(t.Context(), "test", "cloud", rotated))
		l.wantText(l.listed(hccm).Warnings, "token was rotated")
		l.wantRefusal(hccm, upgrade, "--share-token")
		l.change(hccm, withToken("", true))
		l.wantText(l.get(secretPath), encoded(rotated.Token))
		l.wantText(l.get(csiPath), `"generation":2`)

		target := manage.AddonTarget{Cluster: fleet.Cluster{Name: "next", KubernetesVersion: "v1.36.3"}}
		edit, err := l.Manager.PrepareAddons(t.Context(), target, manage.AddonRequest{Name: hccm, AddonChange: install})
		l.must(nil, err)
		l.wantText(edit.TokenWarning, "stored in cluster next", "including cluster prod")
	})
}

func TestOnlyGlobalAdministratorsChangeTokenHolders(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		l.change(metrics, client.AddonChange{Action: client.AddonInstall, Values: new("replicas: 2")})
		l.save(hccm, install)
		l.applyAs("kubectl", secretPath, `{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "hcloud"}}`)
		failed := l.start("test")
		l.WantFailure(t, failed.ID, "already exists", "addon upgrade")

		withSecrets := rights.Level{Role: rights.Administrator, Secrets: true}
		for _, c := range []struct {
			binding rights.Binding
			want    string
		}{
			{rights.Binding{Level: rights.Level{Role: rights.Administrator}}, ""},
			{rights.Binding{Level: rights.Level{Role: rights.Operator, Secrets: true}}, "values"},
			{rights.Binding{Level: withSecrets, ClusterID: failed.ClusterID}, "values metrics-server"},
			{rights.Binding{Level: withSecrets}, "values metrics-server hccm retry"},
		} {
			ctx := rights.WithCaller(t.Context(), &rights.Caller{Rights: rights.Set{c.binding}})
			var allowed []string
			if strings.Contains(fmt.Sprint(managetest.OK(l.Manager.Addons(ctx, "prod"))(t)), "replicas: 2") {
				allowed = append(allowed, "values")
			}
			for _, name := range []string{metrics, hccm} {
				if _, err := l.Manager.PlanAddon(ctx, "prod", name, upgrade); fleet.KindOf(err) != fleet.Forbidden {
					allowed = append(allowed, name)
				}
			}
			if l.Ops.CheckMayContinue(ctx, failed.ID) == nil {
				allowed = append(allowed, "retry")
			}
			if got := strings.Join(allowed, " "); got != c.want {
				t.Errorf("%+v allows %q, want %q", c.binding, got, c.want)
			}
		}
	})
}

// A token can be saved before the cluster has servers that show its project.
func TestASavedTokenOfAnotherProjectIsNotApplied(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		l.save(hccm, install)
		foreign, accountID := operationtest.OtherProjectToken, l.Server(t, "control-plane-1").AccountID
		for reason, token := range map[string]fleet.SharedToken{
			"not for the Cloud project": {AccountID: "other", Token: foreign},
			"another project":           {AccountID: accountID, Token: foreign, IsSecondToken: true},
		} {
			saved := managetest.OK(l.Store.Addons(t.Context(), l.ClusterRecord(t).ID))(t)[0]
			saved.SharedToken = token
			saved.Retry()
			l.must(nil, l.Store.UpdateAddon(t.Context(), &saved))
			l.WantFailure(t, l.start("test").ID, reason, "addon upgrade")
			l.wantAbsent(secretPath)
		}
	})
}
