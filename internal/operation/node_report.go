package operation

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

const diskWarnPercent = 85 // the kubelet deletes images at 85% and evicts pods at 90%

// NodeReport is what Talos reports on one server.
type NodeReport struct {
	Server            fleet.Server
	Talos             string                  // v1.14.1
	Etcd              string                  // state of the etcd service, such as Running; "" on workers
	UnhealthyServices []string                // such as "kubelet: Failed (exit code 1)"
	Diagnostics       []string                // what its boot stage waits for, and Talos' own diagnostics
	Problem           string                  // why it did not answer; "" if it did
	Skipped           bool                    // time ran out before it could answer; its state is unknown
	OtherCluster      bool                    // Talos answers with another cluster's certificates
	FullFilesystems   []talos.FilesystemUsage // at least diskWarnPercent full
	Joining           bool                    // it is an etcd learner, without a vote
	EtcdAnswer        etcd.Answer
	Unchecked         []string // fault checks that could not be made although it answered
}

// InspectNode queries one node. It requests the etcd members only from a control plane whose etcd is running, because the call
// hangs before that.
func (r *Runner) InspectNode(ctx context.Context, cluster *fleet.Cluster, s fleet.Server) NodeReport {
	report := NodeReport{Server: s, EtcdAnswer: etcd.NotQueriedAnswer(s)}
	if ctx.Err() != nil {
		report.Skipped, report.Problem = true, skippedMessage
		return report
	}

	node, err := r.ConnectWith(ctx, cluster, s)
	if err != nil {
		report.Problem = talos.ErrorText(err)
		return report
	}
	defer node.Close()

	err = r.Prober.Query(ctx, func(ctx context.Context) error {
		version, err := node.Version(ctx)
		if err != nil {
			return err
		}
		report.Talos = version.Tag
		services, err := node.Services(ctx)
		report.recordServices(services)
		if diagnostics, checkErr := node.Diagnostics(ctx); checkErr == nil { // older versions have no diagnostics
			report.Diagnostics = diagnostics
		} else if ctx.Err() != nil {
			report.Unchecked = append(report.Unchecked, fleet.FaultDiagnostic)
		}
		full, checkErr := node.FullFilesystems(ctx, diskWarnPercent)
		if report.FullFilesystems = full; checkErr != nil {
			report.Unchecked = append(report.Unchecked, fleet.FaultDisk)
		}
		if err != nil || s.Assignment.Role != fleet.ControlPlane || report.Etcd != "Running" || cluster.BootstrappedAt.IsZero() {
			return err
		}
		report.EtcdAnswer = etcd.Query(ctx, node, s)
		report.Joining = report.Joining || report.EtcdAnswer.IsLearner()
		return report.EtcdAnswer.Err()
	})
	switch {
	case err != nil && ctx.Err() != nil: // it had less time than the others
		report.Skipped, report.Problem = true, skippedMessage
	case err != nil:
		report.Problem = talos.ErrorText(talos.UnwrapCallError(err))
	}

	if report.OtherCluster = talos.IsUnknownCA(err); report.OtherCluster {
		report.Problem = "Talos responds with the certificates of another cluster"
	}
	return report
}

const skippedMessage = "it was not checked: the others took too long"

func (r *NodeReport) recordServices(services []talos.Service) {
	for _, s := range services {
		if s.ID == "etcd" {
			r.Etcd = s.State
		}
		switch {
		case s.ID == "etcd" && etcd.IsLearner(s):
			r.Joining = true
		case s.HealthKnown && !s.Healthy:
			r.UnhealthyServices = append(r.UnhealthyServices, fmt.Sprintf("%s: not healthy (%s)", s.ID, s.Message))
		case s.State == "Failed":
			r.UnhealthyServices = append(r.UnhealthyServices, fmt.Sprintf("%s: %s (%s)", s.ID, s.State, s.Message))
		}
	}
}
