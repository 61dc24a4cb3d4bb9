package operations

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
)

// LoadRunPage loads the run of several operations that were started together. See page.RunURL for its address.
func (s *Site) LoadRunPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	ops, err := s.findRunOperations(ctx, r.URL.Query())
	if err != nil {
		return page.View{}, err
	}
	if len(ops) == 0 {
		return page.View{}, fleet.Errorf(fleet.NotFound, "there is no such run")
	}

	address := runAddress(r.URL.Query())
	h, nodes, err := s.summarizeRun(ctx, ops)
	if err != nil {
		return page.View{}, err
	}
	list, err := s.loadNodeList(ctx, fleet.FormatCount(len(nodes), "server"), nodes)
	if err != nil {
		return page.View{}, err
	}
	var next nextSteps
	if countDone(nodes) == len(nodes) {
		if next, err = s.loadNextSteps(ctx, commonScope(ops), nodes); err != nil {
			return page.View{}, err
		}
	}
	slices.Reverse(ops)
	stops, err := s.loadStops(ctx, ops, address)
	if err != nil {
		return page.View{}, err
	}

	h.showQuestion(stops)
	return page.View{
		Title: h.Title, Section: "/operations", Crumbs: []page.Crumb{listCrumb}, Address: address,
		Body:  func([]fleet.LogLine) templ.Component { return runSections(h, stops, next, list) },
		Parts: runParts(h, stops, next, list), ReloadOn: page.MatchTables("operations"), Commands: listCommands(listQuery{Kind: ops[0].Kind}),
	}, nil
}

// runParts returns the live parts that runSections renders.
func runParts(h heading, stops []progress.StopData, next nextSteps, nodes nodeList) []page.Part {
	return []page.Part{
		page.NewPart("run-head", h, runHeading),
		{ID: "run-stops", Key: page.HashKey(stops), Component: progress.StopsCard("run-stops", stops)},
		page.NewPart("run-next", next, nextStepsCard),
		page.NewPart("run-nodes", nodes, nodesCard),
	}
}

// findRunOperations returns the operations that the query names, oldest first.
func (s *Site) findRunOperations(ctx context.Context, q url.Values) ([]fleet.Operation, error) {
	if q.Has("op") {
		return s.Store.OperationsByID(ctx, q["op"])
	}
	ends, err := s.Store.OperationsByID(ctx, []string{q.Get("first"), q.Get("last")})
	if err != nil || len(ends) == 0 {
		return nil, err
	}
	return s.Store.OperationsBetween(ctx, ends[0], ends[len(ends)-1])
}

// runAddress returns the page's address without the parameters of its stream and its forms.
func runAddress(q url.Values) string {
	return "/run?" + url.Values{"op": q["op"], "first": q["first"], "last": q["last"]}.Encode()
}

func (s *Site) summarizeRun(ctx context.Context, ops []fleet.Operation) (h heading, nodes []runNode, err error) {
	rows, err := s.ops.OperationRows(ctx, ops, page.Names{})
	if err != nil {
		return h, nil, err
	}
	h.Started = ops[0].CreatedAt
	over := true
	for i, op := range ops {
		nodes = append(nodes, newRunNode(cmp.Or(rows[i].Server, rows[i].Title()), op))
		if over = over && op.State.IsFinal(); op.FinishedAt.After(h.Finished) {
			h.Finished = op.FinishedAt
		}
	}

	h.setBar(statusesOf(nodes))
	if h.Status = finalStatus(nodes); !over {
		h.Status, h.Finished = page.Status{Tone: page.Working, Label: labelWorking, Detail: describeProgress(nodes, "server")}, time.Time{}
	}

	subject := rows[0]
	switch {
	case commonScope(ops).Kind == "" || subject.Server == "":
		h.Title = fleet.FormatCount(len(ops), "operation")
		return h, nodes, nil
	case len(nodes) == 2:
		subject.Server = nodes[0].Name + " and " + nodes[1].Name
	case len(nodes) > 2:
		subject.Server = fleet.FormatCount(len(nodes), "server")
	}
	h.Title, err = s.LoadOperationTitle(ctx, subject.ID, subject.Kind, subject.Server, subject.Cluster)
	return h, nodes, err
}

// commonScope returns an operation that has only the kind and the cluster that all of ops share.
func commonScope(ops []fleet.Operation) fleet.Operation {
	scope := fleet.Operation{Kind: ops[0].Kind, ClusterID: ops[0].ClusterID}
	for _, op := range ops {
		if op.Kind != scope.Kind {
			scope.Kind = ""
		}
		if op.ClusterID != scope.ClusterID {
			scope.ClusterID = ""
		}
	}
	return scope
}

// maxStops limits the boxes of a page. The others appear as these are handled, and each has its node's row or square.
const maxStops = 5

// loadStops returns the boxes of the operations that ask or have failed. ops are sorted newest first. A question that has no
// shared answer gets its own box, so that it can be answered on this page.
func (s *Site) loadStops(ctx context.Context, ops []fleet.Operation, back string) ([]progress.StopData, error) {
	stopped := slices.DeleteFunc(slices.Clone(ops), func(op fleet.Operation) bool { return op.State != fleet.Asking && op.State != fleet.Failed })
	groups, err := s.Operations.GroupStopped(ctx, stopped)
	if err != nil {
		return nil, err
	}

	var boxes []operation.StopGroup
	for _, group := range groups {
		if !group.IsAsking() || group.BulkAnswer != "" {
			boxes = append(boxes, group)
			continue
		}
		for _, op := range group.Operations {
			boxes = append(boxes, operation.StopGroup{Operations: []fleet.Operation{op}})
		}
	}
	return s.ops.LoadStops(ctx, boxes[:min(len(boxes), maxStops)], back)
}
