package store_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// Exactly one of several replicas sends a new notice, a worse one, and its end.
func TestOnlyOneReplicaSendsANotice(t *testing.T) {
	tier.Race(t)
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		people := must(s.CreateNotifier(t.Context(), fleet.Notifier{Name: "people", Kind: fleet.Slack, Address: "https://chat.example.com/x"}))(t)
		disk := fleet.Notice{Key: "trouble/1", Text: "/var is 86 % full", Since: time.Now().UTC().Truncate(time.Second), Alarms: map[string]int64{"disk": 0}}
		tell := func(when string, over bool, want int) {
			t.Helper()
			for _, times := range []int{want, 0} {
				if ours := must(s.ClaimNotices(t.Context(), people.ID, []fleet.Notice{disk}, over))(t); len(ours) != times {
					t.Errorf("%s: %v is told, and not %d", when, ours, times)
				}
			}
			if want == 1 {
				if err := s.MarkNoticesSent(t.Context(), people.ID, []fleet.Notice{disk}, over); err != nil {
					t.Fatal(err)
				}
			}
		}
		note := func(now []fleet.Notice, over ...string) {
			t.Helper()
			if err := s.UpdateNotices(t.Context(), now, over); err != nil {
				t.Fatal(err)
			}
		}
		note([]fleet.Notice{disk})
		if all := must(s.Notices(t.Context()))(t); !reflect.DeepEqual(all, []fleet.Notice{disk}) {
			t.Errorf("noted are %v", all)
		}
		tell("it is new", false, 1)
		tell("it is known", false, 0)
		disk.Severity = 1
		tell("it is worse", false, 1)
		disk.Severity = 0
		tell("it is better", false, 0)
		note(nil, disk.Key)
		tell("it is over", true, 1)
		tell("it is still over", true, 0)
	})
}

// Notices that a release without severities has sent are not sent again.
func TestNoticesSentByAnEarlierReleaseAreNotResent(t *testing.T) {
	storetest.EachUnmigrated(t, func(t *testing.T, d storetest.Database) {
		db := createOldSchema(t, d, 30)
		for _, statement := range []string{
			`INSERT INTO notifiers (id, name, address, what, problem, problem_at, created_at) VALUES ('n', 'n', '', '{}', '', 0, 1)`,
			`INSERT INTO notices (about, what, since, until) VALUES ('operation/1/x', '{}', 1, 0), ('trouble/1', '{"urgent":true}', 1, 0), ('trouble/2', '{}', 1, 0)`,
			`INSERT INTO notices_told (notifier_id, about, claimed, sent, over) SELECT 'n', about, 0, 7, 0 FROM notices`,
		} {
			if _, err := db.ExecContext(t.Context(), statement); err != nil {
				t.Fatal(err)
			}
		}
		db.Close()
		grades := map[string]int64{}
		for _, told := range must(d.Open(t).SentNotices(t.Context(), "n"))(t) {
			grades[told.Key] = told.Severity
		}
		if grades["operation/1/x"] != 7 || grades["trouble/1"] != 1 || grades["trouble/2"] != 0 {
			t.Errorf("the grades are %v", grades)
		}
	})
}
