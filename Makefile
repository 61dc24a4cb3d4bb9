# Talos Manager. `make demo` and `make test` are all that is needed to begin.

GO      ?= go
BENCH   ?=
FOR     ?= 30m
DB      ?= sqlite
STEPS   ?= 16
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)

.PHONY: demo test soak e2e check build release bench lint generate screenshots clean

demo: ## the whole job on a simulated Hetzner, without an account
	$(GO) run -trimpath ./cmd/talos-manager demo

test: ## everything CI checks: vet, lint, every test; sets up what it needs
	bash scripts/test.sh

soak: ## the lifecycle test with new seeds: FOR=30m, DB=sqlite or postgres; SEED=N replays one
	bash -c '. scripts/quick.sh && $(GO) test -v -vet=off -timeout 0 -run "^TestLifecycle$$" ./cmd/talos-manager \
		-lifecycle.database $(DB) -lifecycle.steps $(STEPS) $(if $(SEED),-lifecycle.seed $(SEED),-lifecycle.soak $(FOR))'

e2e: ## against the real cluster that TALOS_E2E_CONFIG names, a talosconfig: it reboots nodes
	bash scripts/e2e.sh

check: ## before a commit: formats, types, lint, and the tests of what was changed and of what imports it, in a minute
	bash scripts/check.sh

build: ## a static binary in bin/
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '-s -w -X main.version=$(VERSION)' -o bin/talos-manager ./cmd/talos-manager

release: ## programs, packages and checksums in dist/
	VERSION=$(VERSION) bash scripts/release.sh

bench: ## figures: all, or one of them with BENCH=name
	bash scripts/bench.sh $(BENCH)

lint: ## vet, gofumpt, staticcheck, shellcheck
	bash scripts/lint.sh

generate: ## templates of the web pages
	cd tools/templ && $(GO) tool templ generate -path ../../internal/web

screenshots: ## pictures of every page, light, dark and on a phone, in docs/screenshots/pages; the manual's are copied from there
	rm -rf docs/screenshots/pages
	SCREENSHOTS=$(CURDIR)/docs/screenshots/pages $(GO) test -count=1 -run 'TestEveryPageFitsItsScreen|TestPicturesOfAFleet' ./internal/web
	SCREENSHOTS=$(CURDIR)/docs/screenshots/pages $(GO) test -count=1 -run TestAClusterIsMadeByClicks ./cmd/talos-manager
	cd docs/screenshots/pages && cp guide-light.webp guide-dark.webp plan-light.webp plan-dark.webp ..

clean:
	rm -rf bin
