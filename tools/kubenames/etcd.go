package main

import (
	"fmt"
	"go/ast"
)

// etcdReleases lists a late release of each etcd 3 minor that a supported Talos ships.
var etcdReleases = []release{{5, 37}, {6, 18}, {7, 5}}

func readEtcd(r release) ([]entry, error) {
	const module = "go.etcd.io/etcd/server/v3"
	s, err := downloadSource(r, fmt.Sprintf("%s@v3.%d.%d", module, r.minor, r.patch))
	if err != nil {
		return nil, err
	}
	flags := s.flagsFrom(module+"/etcdmain", "newConfig")
	if ignored, ok := s.lookup(module+"/etcdmain", "ignored").(*ast.CompositeLit); ok { // flags that etcd accepts but ignores
		flags.add("", s.stringValues(ignored)...)
	}
	if r.minor >= 6 {
		flags.add("", "feature-gates") // another module defines it
	}
	return flags.entries("etcd"), s.err
}
