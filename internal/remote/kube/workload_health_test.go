package kube

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestAWorkloadProblemNamesItsCause(t *testing.T) {
	const (
		ready   = "conditions: [{type: Ready, status: 'True'}]"
		crashed = "name: app, restartCount: 9, lastState: {terminated: {exitCode: 1}}"
	)
	pod := func(spec, status string) string { return "[{spec: {" + spec + "}, status: {" + status + "}}]" }
	running := func(since string) string {
		state := "state: {running: {startedAt: '2026-01-01T" + since + "Z'}}"
		return pod("nodeName: up", ready+", containerStatuses: [{"+crashed+", "+state+"}]")
	}
	waiting := func(reason string) string {
		return pod("nodeName: up", "containerStatuses: [{state: {waiting: {reason: "+reason+", message: details}}}]")
	}
	check := WorkloadCheck{
		Now:   time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC),
		Nodes: []Node{{Name: "up", Ready: true}, {Name: "no-cni", lacksOnlyNetwork: true}},
	}
	for _, tc := range []struct{ why, workload, pods, want string }{
		{"between two crashes", "", running("11:59:50"), "keeps crashing (container app)"},
		{"recovered", "", running("11:58:00"), "healthy"},
		{"missing Secret", "", waiting("CreateContainerConfigError"), "is not ready: details"},
		{"other messages may quote values", "", waiting("RunContainerError"), "is not ready: RunContainerError"},
		{"broken CNI", "", pod("nodeName: no-cni, hostNetwork: true", ""), "is not ready"},
		{"waiting for the CNI", "", pod("nodeName: no-cni", ""), "excused"},
		{"deleted node", "", pod("nodeName: gone", ""), "excused"},
		{"unschedulable", "", pod("", "conditions: [{type: PodScheduled, message: full}]"), "cannot be scheduled: full"},
		{"stuck surge", "{spec: {replicas: 1}, status: {replicas: 2, readyReplicas: 1}}", "", "has 1 of 2 pods ready"},
		{"refused pods", "status: {conditions: [{type: ReplicaFailure, status: 'True'}]}", "", "cannot create pods"},
	} {
		var input struct {
			Workload workloadState
			Pods     []corev1.Pod
		}
		if err := yaml.Unmarshal(fmt.Appendf(nil, "workload:\n  %s\npods: %s", tc.workload, tc.pods), &input); err != nil {
			t.Fatal(err)
		}
		got := "healthy"
		for _, p := range check.problems(fleet.ObjectRef{}, input.Workload, input.Pods) {
			if got = p.Reason; p.IsExcused {
				got = "excused"
			}
		}
		if !strings.HasSuffix(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.why, got, tc.want)
		}
	}
}
