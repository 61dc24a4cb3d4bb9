package servers

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestAServiceThatWaitsForItsConfigLeadsToTheRecipe(t *testing.T) {
	d := servicesData{Details: client.NodeInside{Services: []client.NodeService{
		{ID: "ext-agent", State: "Waiting", Message: `Waiting for service "containerd" to be "up", extension service config`},
		{ID: "ext-hello", State: "Waiting", Message: "Waiting for network"},
	}}}
	d.Row.Cluster = "prod"
	var html strings.Builder
	if err := nodeSection(d).Render(t.Context(), &html); err != nil {
		t.Fatal(err)
	}

	const link = "/recipes/extension-service-config?as=agent-config&amp;layer=cluster%2Fprod&amp;set=service%3Dagent"
	if got := html.String(); strings.Count(got, "is waiting for an ExtensionServiceConfig") != 1 || !strings.Contains(got, link) {
		t.Errorf("want one notice with the link %s: %s", link, got)
	}
}

func TestANodeThatDoesNotAnswerIsExplained(t *testing.T) {
	err := fleet.Errorf(fleet.Unavailable, "%w", status.Error(codes.DeadlineExceeded, "context deadline exceeded"))
	if n := queryErrorNotice(fleet.Server{Name: "db-1"}, err); n.Text != "db-1 is unreachable." || strings.Contains(n.Hint, "rpc error") {
		t.Errorf("%+v", n)
	}
}
