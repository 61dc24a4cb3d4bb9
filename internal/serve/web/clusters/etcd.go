package clusters

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// etcdData is etcd as the last health check recorded it or, on request, as its members report it.
type etcdData struct {
	ClusterID    string
	Bootstrapped bool
	Recorded     fleet.ClusterHealth
	Actions      []page.Action

	Status  page.Status // zero unless the members were queried
	Members []etcd.Member
}

func (s *Site) loadEtcdPart(r *http.Request, f frame) (page.Part, error) {
	d := etcdData{ClusterID: f.Cluster.ID, Bootstrapped: f.header.Bootstrapped, Recorded: f.Cluster.Health, Actions: f.header.Actions}
	if wantsAnswer(r, "etcd") {
		report, err := health.Inspect(r.Context(), s.Operations, f.Cluster.ID)
		if err != nil {
			return page.Part{}, err
		}
		d.Status, d.Members = etcdStatus(report), report.Members
	}
	return page.NewPart("cluster-etcd", d, etcdCard), nil
}

func etcdStatus(report health.ClusterReport) page.Status {
	h := report.EtcdHealth()
	members := fmt.Sprintf("%d of %d members are running", h.Running, h.Voters)
	switch {
	case h.Voters == 0:
		return page.Status{Tone: page.Attention, Label: "Unknown", Detail: "No control plane listed its members."}
	case h.Split:
		return page.Status{Tone: page.Broken, Label: "Members differ", Detail: "Control planes report different members: possible split brain. Find the cause before you restore any of them."}
	case h.Running < h.Quorum:
		return page.Status{Tone: page.Broken, Label: "No quorum", Detail: fmt.Sprintf("%s, and %d are needed.", members, h.Quorum)}
	}

	detail := fmt.Sprintf("%s, and %d of them can fail.", members, h.Running-h.Quorum)
	if h.Running < h.Voters {
		return page.Status{Tone: page.Attention, Label: "Degraded", Detail: detail}
	}
	return page.Status{Tone: page.Ok, Label: "Healthy", Detail: detail}
}

func memberStatus(m etcd.Member) page.Status {
	switch m.State {
	case "Running":
		return page.Status{Tone: page.Ok, Label: "Running"}
	case "":
		return page.Status{Tone: page.Attention, Label: "Unknown"}
	}
	return page.Status{Tone: page.Attention, Label: m.State}
}

func (d etcdData) canChangeLeader() bool {
	return len(d.Members) > 1 && !slices.ContainsFunc(d.Members, func(m etcd.Member) bool { return !m.Running })
}

func (d etcdData) hasAlarms() bool {
	return slices.ContainsFunc(d.Members, func(m etcd.Member) bool { return len(m.Alarms) > 0 })
}

// ForfeitEtcdLeadership makes another member the leader.
func (s *Site) ForfeitEtcdLeadership(w http.ResponseWriter, r *http.Request) error {
	status, err := s.Operations.Etcd.ForfeitLeadership(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), "")
	if err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	leader, _ := status.Leader()
	return s.RedirectDone(w, r, etcdURL(r.PathValue("ref")), leader.Name()+" is now the etcd leader")
}

// DisarmEtcdAlarms clears the alarms of all members.
func (s *Site) DisarmEtcdAlarms(w http.ResponseWriter, r *http.Request) error {
	status, err := s.Operations.Etcd.DisarmAlarms(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	text := "Alarms disarmed"
	if status.Alarmed {
		text = "The alarm was raised again: free up space first"
	}
	return s.RedirectDone(w, r, etcdURL(r.PathValue("ref")), text)
}

// etcdURL returns the page that queries the members.
func etcdURL(ref string) string { return settingsURL(ref) + "?ask=etcd" }

func removeMemberURL(clusterID, member string) string {
	return "/clusters/" + clusterID + "/etcd/remove?" + url.Values{"member": {member}}.Encode()
}

// LoadRemoveEtcdMemberPage loads the page that removes the member named by ?member=.
func (s *Site) LoadRemoveEtcdMemberPage(r *http.Request) (page.View, error) {
	c, err := s.loadCluster(r)
	if err != nil {
		return page.View{}, err
	}
	member := r.FormValue("member")
	if member == "" {
		return page.View{}, page.RedirectError{To: etcdURL(c.ID) + "#cluster-etcd"}
	}

	form := page.ActionForm{
		Name: "remove", Title: "Remove " + member + " from etcd", Post: removeMemberURL(c.ID, member), Button: "Remove " + member, Back: settingsURL(c.ID),
		Summary: "Do this only if its server is permanently lost. The manager refuses to remove a running member.", LosesData: true, Small: true,
	}
	command := page.Command{
		Label: "Remove a failed etcd member", CLI: "etcd remove " + c.Name + " " + page.ShellQuote(member),
		API: "POST /api/v1/clusters/" + c.Name + "/etcd/remove " + fmt.Sprintf(`{"member": %q}`, member),
	}
	return actionView(c, form, removeMemberPage(form, member, describeRemoval(c.Health, member)), command), nil
}

// describeRemoval says what is lost with a member and, if the last health check listed it, how many must run afterwards.
func describeRemoval(recorded fleet.ClusterHealth, member string) string {
	i := slices.IndexFunc(recorded.Members, func(m fleet.EtcdMember) bool { return m.Name == member })
	if i < 0 {
		return "etcd member " + member + " and its data"
	}
	_, voters := recorded.CountVoters()
	return etcd.Health{Voters: voters}.DescribeRemoval(etcd.Member{Hostname: member, Learner: recorded.Members[i].Learner})
}

func (s *Site) RemoveEtcdMember(w http.ResponseWriter, r *http.Request) error {
	member := r.FormValue("member")
	err := page.CheckConfirmation(r, "remove "+member+" from etcd", member)
	if err == nil {
		_, err = s.Operations.Etcd.RemoveMember(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), member)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadRemoveEtcdMemberPage, err)
	}
	return s.RedirectDone(w, r, etcdURL(r.PathValue("ref")), "Removed "+member+" from etcd")
}
