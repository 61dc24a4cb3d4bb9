package up

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// serversNamed returns servers whose IDs are their names. NAME:ROLE is assigned.
func serversNamed(names string) (all []client.Server) {
	for word := range strings.FieldsSeq(names) {
		name, role, assigned := strings.Cut(word, ":")
		s := client.Server{ID: name, Name: name}
		if assigned {
			s.Assignment = &client.Assignment{Role: role}
		}
		all = append(all, s)
	}
	return all
}

func TestOnlyAnUnknownRouteMeansThatTheManagerIsTooOld(t *testing.T) {
	c, err := client.New(client.Options{URL: "http://127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	u := &upRun{client: c}
	for _, tc := range []struct {
		err    client.Error
		tooOld bool
	}{
		{client.Error{Status: http.StatusNotFound, Hint: "/openapi.json lists them"}, true},
		{client.Error{Status: http.StatusMethodNotAllowed}, true},
		{client.Error{Status: http.StatusNotFound, Message: `no account "other"`}, false},
	} {
		if got := u.explainMissingRoute(&tc.err); (fleet.KindOf(got) == fleet.Refused) != tc.tooOld {
			t.Errorf("%d %q became %v", tc.err.Status, tc.err.Message, got)
		}
	}
}

func TestSelectionsOfServers(t *testing.T) {
	for _, c := range []struct{ why, answer, want string }{
		{"numbers and ranges count in the list", "4, 1-2", "d a b"},
		{"other words stay", "worker-1 10.0.0.1 all w-*", "worker-1 10.0.0.1 all w-*"},
		{"the list begins at one", "0", "error"},
		{"a range must end in the list", "2-5", "error"},
		{"a range goes upwards", "3-2", "error"},
	} {
		names, err := parseSelection(c.answer, serversNamed("a b c d"))
		if err != nil {
			names = []string{"error"}
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}

func TestAnInterruptedUpProposesTheSameControlPlanes(t *testing.T) {
	for _, c := range []struct {
		why, members, added string
		isNew               bool
		want                string
	}{
		{"the first run", "", "a b c d", true, "a b c"},
		{"stopped after one of three", "a:controlplane", "b c d", true, "b c"},
		{"stopped after the one that its name chose", "cp-1:controlplane", "a b", true, ""},
		{"a running cluster gets workers", "a:controlplane", "b c d", false, ""},
	} {
		if got := strings.Join(namesOf(proposeControlPlanes(serversNamed(c.members), serversNamed(c.added), c.isNew, false)), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}

func TestCountIsTheSizeOfTheCluster(t *testing.T) {
	for _, c := range []struct {
		why, members, orders   string
		running                bool
		count, planes, workers int
	}{
		{"two servers have one control plane", "", "", false, 2, 1, 1},
		{"three have three", "", "", false, 3, 3, 0},
		{"orders count, and only once", "a:controlplane", "a:controlplane b:controlplane c:controlplane d:worker", false, 5, 0, 1},
		{"a smaller number orders nothing", "a:controlplane b:worker", "", true, 1, 0, 0},
		{"a running cluster gets workers", "a:controlplane b:worker", "a:controlplane", true, 5, 0, 3},
		{"dropped control planes come again", "", "a:controlplane", false, 5, 2, 2},
		{"also the third of a running cluster", "a:controlplane b:controlplane", "a:controlplane b:controlplane", true, 4, 1, 1},
		{"control planes that people chose stay as they are", "a:controlplane", "", false, 5, 0, 4},
	} {
		w := upWork{serverChoice: serverChoice{members: serversNamed(c.members)}}
		for _, s := range serversNamed(c.orders) {
			w.orders = append(w.orders, client.Order{Name: s.Name, Role: s.Assignment.Role, State: "sent"})
		}
		if planes, workers := w.missingRoles(c.count, c.running); planes != c.planes || workers != c.workers {
			t.Errorf("%s: got %d control planes and %d workers, want %d and %d", c.why, planes, workers, c.planes, c.workers)
		}
	}
}

func TestAnswerFlagsDeleteOnlyWhatTheyName(t *testing.T) {
	choice := client.Question{Answers: []string{"A", "B"}, Shared: "smallest"}
	loss := client.Question{Answers: []string{"A", "B"}, All: true}
	for _, c := range []struct {
		why, flags string
		question   client.Question
		want       string
	}{
		{"a shared answer chooses", "smallest", choice, "smallest"},
		{"the server's first serial number wins", "smallest db=B db=A", choice, "B"},
		{"a mistyped serial number chooses nothing", "smallest db=X", choice, ""},
		{"shared answers confirm no loss", "smallest hide", loss, ""},
		{"every disk must be named", "db=A", loss, ""},
		{"another server's serial numbers do not count", "web=A web=B", loss, ""},
		{"all disks are named", "db=B db=A", loss, "A B"},
	} {
		answers, err := parseInstallAnswers(strings.Fields(c.flags))
		if got := answers.find("db", c.question); err != nil || got != c.want {
			t.Errorf("%s: got %q, want %q: %v", c.why, got, c.want, err)
		}
	}
}

func TestUpShowsPhasesAndLongWaits(t *testing.T) {
	summary, start := installSummary{}, time.Now()
	for _, c := range []struct {
		minute, until           time.Duration
		state, step, wait, want string
	}{
		{0, 0, client.Running, "check the records", "", ""},
		{0, 0, client.Running, "boot the rescue system", "", "restarting into the rescue system"},
		{0, 40, client.Waiting, "boot the rescue system", "the budget", "waiting for the budget"},
		{41, 41, client.Waiting, "reach the rescue system", "SSH", ""},
		{44, 44, client.Waiting, "reach the rescue system", "SSH", "waiting for SSH"},
		{50, 50, client.Waiting, "reach the rescue system", "SSH", ""},
		{51, 0, client.Asking, "choose the disk", "", ""},
		{90, 0, client.Running, "release the disk", "", "writing Talos"},
		{91, 91, client.Waiting, "write the image", "the image", ""},
		{92, 0, client.Succeeded, "", "", "Ready"},
	} {
		o := client.Operation{State: c.state, Step: c.step, WaitingFor: c.wait, UpdatedAt: start.Add(c.minute * time.Minute), WaitUntil: start.Add(c.until * time.Minute)}
		if got := summary.nextLine(o); got != c.want {
			t.Errorf("minute %d: got %q, want %q", c.minute, got, c.want)
		}
	}
}

func TestUpWarnsOfThreeControlPlanesBehindOneAddress(t *testing.T) {
	planes := []client.Server{{ID: "a", IPv4: "203.0.113.1"}, {ID: "b"}, {ID: "c"}}
	w := upWork{serverChoice: serverChoice{added: planes, planes: planes}}
	for endpoint, want := range map[string]bool{"https://203.0.113.1:6443": true, "https://api.example.com:6443": false} {
		u := &upRun{cluster: client.Cluster{Name: "prod", Endpoint: endpoint}}
		if text := u.describeWork(w, ""); strings.Contains(text, "single point of failure") != want {
			t.Errorf("%s: the prompt is %s", endpoint, text)
		}
	}
}

func TestUpKeepsWhatTheUserSetInTheKubeconfig(t *testing.T) {
	ca := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("ca")}))
	file := func(cluster, context, user string) []byte {
		return fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: admin@prod, clusters: [{name: prod, cluster: {certificate-authority-data: %s, %s}}],
			contexts: [{name: admin@prod, context: {cluster: prod, user: admin@prod, %s}}], users: [{name: admin@prod, user: {%s}}]}`, ca, cluster, context, user)
	}
	const saved = `, extensions: [{name: talos-manager, extension: {endpoint: "https://old"}}]`
	const server, oldKey = `server: "https://a"`, "client-key-data: b2xk"
	for _, c := range []struct{ why, cluster, user, want string }{
		{"only the key is replaced", server + `, proxy-url: "http://proxy"`, oldKey, "admin@prod https://a http://proxy shop new"},
		{"a tunnel keeps its name", `server: "https://tunnel"`, oldKey, "admin@prod-2 https://a  default new"},
		{"an endpoint that up wrote is updated", `server: "https://old"` + saved, oldKey, "admin@prod https://a  shop new"},
		{"an earlier release wrote no extension", `server: "https://203.0.113.5:6443"`, oldKey, "admin@prod https://a  shop new"},
		{"an edited address keeps its name", `server: "https://203.0.113.5:6443"` + saved, oldKey, "admin@prod-2 https://a  default new"},
		{"another login keeps its name", server, "token: secret", "admin@prod-2 https://a  default new"},
	} {
		existing, err := clientcmd.Load(file(c.cluster, "namespace: shop", c.user))
		if err != nil {
			t.Fatal(err)
		}
		own := ownContexts{path: filepath.Join(t.TempDir(), "config"), contexts: []string{"admin@prod"}}
		if err := own.save(existing); err != nil {
			t.Fatal(err)
		}
		wantsUpdate := !strings.Contains(c.cluster, server) && strings.HasPrefix(c.want, "admin@prod ")
		if updated, err := own.updateEndpoint("https://a"); err != nil || (len(updated) > 0) != wantsUpdate {
			t.Errorf("%s: updated %v: %v", c.why, updated, err)
		}

		added, err := renameKubeconfig(file(server, "namespace: default", "client-key-data: bmV3"), existing, "prod", nil)
		if err != nil {
			t.Fatal(err)
		}
		context := added.Contexts[added.CurrentContext]
		cluster, key := added.Clusters[context.Cluster], added.AuthInfos[context.AuthInfo].ClientKeyData
		if got := fmt.Sprintf("%s %s %s %s %s", added.CurrentContext, cluster.Server, cluster.ProxyURL, context.Namespace, key); got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}

func TestPatternsLeaveOutServersThatDoNotAnswer(t *testing.T) {
	u := &upRun{foreignNodes: map[string]client.ForeignNode{"b": {Silent: true}}}
	for added, want := range map[string]string{"": "a", "b": "a b"} {
		found, err := u.findServers(t.Context(), serverChoice{free: serversNamed("a b"), added: serversNamed(added)}, []string{"all"})
		if got := strings.Join(namesOf(found), " "); err != nil || got != want {
			t.Errorf("with %q chosen by name: got %q, want %q: %v", added, got, want, err)
		}
	}
}

func TestOnlyPromptsSpreadControlPlanes(t *testing.T) {
	servers := []client.Server{
		{Name: "a", Location: "fsn1"}, {Name: "b", Location: "fsn1"}, {Name: "c", Location: "nbg1"}, {Name: "d", Location: "hel1"},
	}
	for spread, want := range map[bool]string{true: "a c d", false: "a b c"} {
		if got := strings.Join(namesOf(proposeControlPlanes(nil, servers, true, spread)), " "); got != want {
			t.Errorf("spread %t: got %s, want %s", spread, got, want)
		}
	}
}

func TestDownNoticesAChangeWhileItsPromptIsOpen(t *testing.T) {
	rows := []client.ResourceChange{{Name: "a"}, {Name: "b"}}
	for _, c := range []struct {
		why           string
		before, after client.OperationPreview
		same          bool
	}{
		{"the same question of an older manager", question("a"), question("a"), true},
		{"another question of an older manager", question("a"), question("a and b"), false},
		{"the same rows", planWith(rows, "x"), planWith(rows, "y"), true},
		{"another row", planWith(rows[:1], "x"), planWith(rows, "x"), false},
	} {
		d := &downRun{}
		if got := removeTheSame(d.planOf(c.before), d.planOf(c.after)); got != c.same {
			t.Errorf("%s: same = %v", c.why, got)
		}
	}
}

func question(text string) client.OperationPreview { return client.OperationPreview{Question: text} }

func planWith(rows []client.ResourceChange, summary string) client.OperationPreview {
	return client.OperationPreview{Plan: &client.ResourcePlan{Summary: summary, Rows: rows}}
}
