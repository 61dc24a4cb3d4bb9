package clusters

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// ForfeitEtcd has another member lead etcd.
func (s *Site) ForfeitEtcd(w http.ResponseWriter, r *http.Request) error {
	e, err := s.Operations.Etcd.ForfeitLeadership(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), "")
	leader, _ := e.Leader()
	return s.etcdChanged(w, r, leader.Name()+" leads etcd now", err)
}

// DisarmEtcd takes back the alarms of all members of etcd.
func (s *Site) DisarmEtcd(w http.ResponseWriter, r *http.Request) error {
	e, err := s.Operations.Etcd.DisarmAlarms(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	text := "Alarms disarmed"
	if e.Alarmed {
		text = "The alarm came back: make room first"
	}
	return s.etcdChanged(w, r, text, err)
}

// RemoveEtcdMember takes a dead member out of etcd.
func (s *Site) RemoveEtcdMember(w http.ResponseWriter, r *http.Request) error {
	member := r.PostFormValue("member")
	err := page.CheckConfirmation(r, "remove "+member+" from etcd", member)
	if err == nil {
		_, err = s.Operations.Etcd.RemoveMember(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), member)
	}
	return s.etcdChanged(w, r, "Removed "+member+" from etcd", err)
}

// etcdChanged shows the members as they are then.
func (s *Site) etcdChanged(w http.ResponseWriter, r *http.Request, text string, err error) error {
	if err != nil {
		return s.RejectForm(w, r, s.ClusterNodesPage, err)
	}
	return s.RedirectDone(w, r, "/clusters/"+r.PathValue("ref")+"/nodes?ask=now", text)
}
