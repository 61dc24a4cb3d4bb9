# Talos Manager. `make demo` and `make test` are all that is needed to begin.

GO      ?= go
PKG     ?=
RUN     ?=
JOB     ?=
BENCH   ?=
FOR     ?= 30m
DB      ?= sqlite
STEPS   ?= 16
KUBERNETES ?= simulated
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)

# All targets compile with the same settings, so they share Go's build cache. With -trimpath, so do clones in other
# directories. Only debuggers read DWARF, and the binary is stripped of it anyway.
export CGO_ENABLED := 0
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false

# Compilers, linters and tests need a seventh less CPU time if they collect garbage less often.
build lint soak trial test test-integration test-nightly: export GOGC = 400
build lint soak trial test test-integration test-nightly: export GOMEMLIMIT = 3GiB
test test-integration test-nightly: export TMPDIR := $(shell sh scripts/tmpdir.sh)

.PHONY: demo test test-integration test-nightly soak trial e2e e2e-hetzner build release bench lint generate screenshots clean

demo: build ## install a cluster on a simulated Hetzner, without an account
	bin/talos-manager demo

# With more than one CPU, a test spends a third more on waking its threads.
test: ## the short tests, without the costliest packages; needs only Go. PKG and RUN select among all short tests
ifeq ($(PKG)$(RUN),)
	$(GO) run ./test/run quick -cpu 1 -parallel 4
else
	$(GO) run ./test/run short -cpu 1 -parallel 4 $(if $(RUN),-run '$(RUN)') $(or $(PKG),./...)
endif

test-integration: ## make test, the linters and all other tests; installs their tools. JOB selects jobs of scripts/test.mk
	$(MAKE) -f scripts/test.mk --no-print-directory --silent --jobs=8

test-nightly: ## what CI leaves out: the live CLI scripts of older releases, and further lifecycle runs
	$(MAKE) -f scripts/test.mk --no-print-directory --silent --jobs=8 JOB=nightly

soak: ## the lifecycle test with new seeds: FOR=30m, DB=sqlite or postgres, KUBERNETES=simulated or real; SEED=N replays one
	$(if $(filter real,$(KUBERNETES)),bash scripts/kubernetes.sh)
	$(GO) test -v -vet=off -timeout 0 -run '^TestLifecycle$$' ./cmd/talos-manager -lifecycle.kubernetes $(KUBERNETES) \
		-lifecycle.database $(DB) -lifecycle.steps $(STEPS) $(if $(SEED),-lifecycle.seed $(SEED),-lifecycle.soak $(FOR))

trial: ## the real serve on a simulated Hetzner whose clusters run real Kubernetes, to try by hand
	bash scripts/clients.sh
	bash scripts/kubernetes.sh
	$(GO) test -c -vet=off -ldflags '-s -w' -o bin/trial ./cmd/talos-manager
	cd cmd/talos-manager && exec ../../bin/trial -test.v -test.run '^TestTrial$$' -trial.manual

e2e: ## against the real cluster that TALOS_E2E_CONFIG names, a talosconfig: it reboots nodes
	bash scripts/e2e.sh

e2e-hetzner: build ## the acceptance test, in an empty Hetzner Cloud project: it states the cost and asks first
	$(GO) build -o bin/acceptance ./test/acceptance
	bin/acceptance $(ARGS)

build: ## a static binary in bin/
	$(GO) build -ldflags '-s -w -X main.version=$(VERSION)' -o bin/talos-manager ./cmd/talos-manager

release: ## programs, packages and checksums in dist/
	VERSION=$(VERSION) bash scripts/release.sh

bench: ## figures: all, or one of them with BENCH=name
	bash scripts/bench.sh $(BENCH)

lint: ## vet, gofumpt, staticcheck, shellcheck, the checks of new files, and whether the generated templates are current
	bash scripts/lint.sh

generate: ## templates of the web pages
	cd tools/templ && $(GO) tool templ generate -path ../../internal/serve/web

screenshots: ## pictures of every page, light, dark and on a phone, in docs/screenshots/pages; the manual's are copied from there
	rm -rf docs/screenshots/pages
	SCREENSHOTS=$(CURDIR)/docs/screenshots/pages $(GO) test -count=1 -run 'TestEveryPageFitsItsScreen|TestPicturesOfAFleet|TestUsagePagesFit' ./internal/serve/web
	SCREENSHOTS=$(CURDIR)/docs/screenshots/pages $(GO) test -count=1 -run TestAClusterIsMadeByClicks ./cmd/talos-manager
	cd docs/screenshots/pages && cp $(foreach page,cluster guide plan,$(page)-light.webp $(page)-dark.webp) ..

clean:
	rm -rf bin
