package node

import (
	"context"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// replaceQuestion describes the order in which the servers join and leave, etcd's votes at each stage, and what the new server
// does not inherit.
func (o *Operations) replaceQuestion(ctx context.Context, req replaceRequest) (fleet.Question, error) {
	replacement, successor, err := o.planSuccessor(ctx, req)
	if err != nil {
		return fleet.Question{}, err
	}
	q := fleet.Question{Title: fmt.Sprintf("Replace server %s with %s?", req.Server.Name, successor.Name), Answers: []string{req.Server.Name}}
	const asks = " Its install asks for confirmation before it deletes data."
	becomes := fmt.Sprintf("%s becomes %s of cluster %s: node %s%s.", successor.Name, roleWithArticle(successor.Assignment.Role), req.Cluster.Name, successor.Hostname(), privateIPSuffix(successor))
	joinText := becomes + asks
	leaveText, err := o.describeOldServerLeave(ctx, req)
	if err != nil {
		return q, err
	}

	text := []string{q.Title, "First: " + joinText, "Then: " + leaveText}
	switch options := req.Options; {
	case options.Lost:
		text = []string{q.Title, "First: " + leaveText, "Then: " + joinText}
	case options.RemovesOldFirst():
		text = []string{q.Title, "First: " + successor.Name + " is checked in its rescue system." + asks, "Then: " + leaveText, "Then: " + becomes}
	}
	votes, err := o.describeVotesDuringReplace(ctx, req, successor.Name)
	if err != nil {
		return q, err
	}
	if votes != "" {
		text = append(text, votes)
	}
	if moves := endpointMoveText(req.Request); moves != "" {
		text = append(text, strings.TrimSpace(moves))
	}
	if note := successor.NodeNameWarning(); note != "" {
		text = append(text, "Note: "+note+".")
	}
	for _, warning := range replacement.Warnings {
		text = append(text, "Not carried over: "+warning+".")
	}
	if note := fleet.DefaultDelivery(o.URL, successor).Note(); note != "" {
		text = append(text, note)
	}
	q.Text = strings.Join(text, " ")
	return q, nil
}

func roleWithArticle(role fleet.Role) string {
	if role == fleet.ControlPlane {
		return "a control plane"
	}
	return "a worker"
}

func privateIPSuffix(s fleet.Server) string {
	if s.Assignment.PrivateIP == "" {
		return ""
	}
	return " at " + s.Assignment.PrivateIP
}

func (o *Operations) describeOldServerLeave(ctx context.Context, req replaceRequest) (string, error) {
	if req.Options.Lost {
		return fmt.Sprintf("%s is forcibly removed from the cluster. %s", req.Server.Name,
			lostServerWarning(req.Server)+o.previewClaims(ctx, req.Request, stopOf(req.Request))), nil
	}
	wipeText, err := o.describeWipe(ctx, req.Request)
	return fmt.Sprintf("%s leaves the cluster, and its data is deleted. %s", req.Server.Name, wipeText), err
}

// describeVotesDuringReplace describes how many etcd members run and are needed at each stage. It returns "" for a worker.
func (o *Operations) describeVotesDuringReplace(
	ctx context.Context, req replaceRequest, successorName string,
) (string, error) {
	if !operation.HasVote(req.Request) {
		return "", nil
	}
	v, err := o.VotesWithout(ctx, req.Request)
	if err != nil {
		return "", err
	}
	if v.Problem != "" {
		return "etcd: " + v.Problem + ".", nil
	}

	format := func(when string, run, all int) string {
		return fmt.Sprintf("%s %d of %d members run, %d are needed", when, run, all, all/2+1)
	}
	run := v.OthersRunning
	if v.IsRunning {
		run++
	}
	now, end := format("now", run, v.Voters), format("at the end", v.OthersRunning+1, v.OtherVoters()+1)
	between := format("when "+successorName+" has joined", run+1, v.Voters+1)
	if req.Options.RemovesOldFirst() {
		between = format("without "+req.Server.Name, v.OthersRunning, v.OtherVoters())
	}
	return fmt.Sprintf("In etcd, %s; %s; %s.", now, between, end), nil
}
