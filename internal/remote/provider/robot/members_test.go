package robot

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestListingsRotateThroughTheMembersOfManyVSwitches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 600
		s := &scriptedRobot{responses: map[string]string{"GET /server": "200 []"}}
		var all []string
		for id := 1; id <= n; id++ {
			all = append(all, fmt.Sprintf(`{"id":%d,"name":"lan","vlan":4000}`, id))
			s.responses[fmt.Sprint("GET /vswitch/", id)] = "200 " + all[id-1]
		}
		s.responses["GET /vswitch"] = "200 [" + strings.Join(all, ",") + "]"
		delete(s.responses, "GET /vswitch/7") // deleted after it was listed
		d := New(Options{User: user, Password: password, HTTP: &http.Client{Transport: s}, ListVSwitchMembers: true})

		for sync := range 12 {
			if l, err := d.List(t.Context()); err != nil || len(l.VSwitches) != n {
				t.Fatalf("sync %d: %d vSwitches, %v", sync, len(l.VSwitches), err)
			}
			time.Sleep(10 * time.Minute)
		}
		for _, call := range s.requests {
			delete(s.responses, call)
		}
		if len(s.responses) > 0 {
			t.Errorf("%d vSwitches were not read in two hours", len(s.responses))
		}
	})
}

func TestRenamesLeaveCallsForListings(t *testing.T) {
	s := &scriptedRobot{responses: map[string]string{"GET /server": "200 []", "GET /vswitch": "200 []", "POST /server/321": `200 {"server":{"server_number":321}}`}}
	d := s.driver()
	var err error
	for range 200 {
		err = d.Rename(t.Context(), "321", "name")
	}
	if fleet.KindOf(err) != fleet.Exhausted {
		t.Errorf("the last rename: %v", err)
	}
	if _, err := d.List(t.Context()); err != nil {
		t.Error(err)
	}
}
