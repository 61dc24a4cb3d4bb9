package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// job is a set of integration tests that run with the same flags.
type job string

const (
	racePackages job = "race-packages"
	raceTests    job = "race-tests"
	qemu         job = "qemu"
	lifecycle    job = "lifecycle"
	general      job = "general"
	nightly      job = "nightly"
	costly       job = "costly" // the short tests of costlyPackages, which add to the other jobs
)

var jobs = []job{racePackages, raceTests, qemu, lifecycle, general, nightly, costly}

// plan has the names of each job's tests, by package. An empty name means the whole package.
type plan map[job]map[string][]string

// newPlan gives each test one job. What runs with the race detector does not run again without it.
func newPlan(needs map[testID][]tier.Need) plan {
	p := plan{}
	for _, j := range jobs {
		p[j] = map[string][]string{}
	}
	for id, own := range needs {
		top, _, _ := strings.Cut(id.Test, "/")
		j := general
		switch {
		case needs[testID{Package: id.Package}] != nil:
			j = racePackages
		case slices.Contains(needs[testID{id.Package, top}], tier.RaceDetector):
			j = raceTests
		case slices.Contains(own, tier.Nightly):
			j = nightly
		case slices.Contains(own, tier.QEMU):
			j = qemu
		case slices.Contains(own, tier.Lifecycle):
			j = lifecycle
		}
		p[j][id.Package] = append(p[j][id.Package], id.Test)
		slices.Sort(p[j][id.Package])
	}
	return p
}

// add adds the plan of other packages.
func (p plan) add(other plan) {
	for j, packages := range other {
		if p[j] == nil {
			p[j] = map[string][]string{}
		}
		maps.Copy(p[j], packages)
	}
}

// tests returns the sorted names of a job's tests.
func (p plan) tests(j job) []string {
	names := slices.Concat(slices.Collect(maps.Values(p[j]))...)
	slices.Sort(names)
	return names
}

// runPattern returns the value of -run that selects exactly these tests, with their subtests.
func runPattern(tests []string) string {
	if slices.Contains(tests, "") {
		return "."
	}
	var patterns []string
	for _, name := range tests {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$")
	}
	return strings.Join(patterns, "|")
}

func (p plan) write(file string) error {
	text, err := json.MarshalIndent(p, "", "\t")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}

func readPlan(file string) (p plan, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("%w; run make test first", err)
	}
	err = json.Unmarshal(text, &p)
	return p, err
}
