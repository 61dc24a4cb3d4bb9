# The jobs of make test-integration, and what each needs. They run the tests that make test has left to them; see test/run.
# JOB selects jobs. The job nightly runs only if it is selected.
jobs = $(or $(JOB),lint qemu lifecycle general race)
steps = test costly packages compile-race machine-parts tools lint qemu lifecycle general race nightly
.PHONY: all $(steps)

# A step that fails does not stop those that wait for it. The last lines show the results of all.
all: export TEST_RESULTS := $(shell mktemp)
all: $(jobs)
	echo; echo Results:; cat "$$TEST_RESULTS"
	! grep -q ^FAIL "$$TEST_RESULTS"; status=$$?; rm "$$TEST_RESULTS"; exit $$status

# All lines of a recipe run in one shell, which stops at the first error.
.ONESHELL:
SHELL := bash
$(steps): private .SHELLFLAGS = scripts/job.sh $@

# Steps start as soon as they can, with one exception. An emulated machine's clock goes on while it waits for a CPU, so
# the jobs that fill all cores wait for it. The linters and the race build have a low priority, and fill idle time.
general: $(filter qemu lifecycle,$(jobs))
race: $(filter qemu lifecycle general,$(jobs))

# Most runs of the compiler and the linker end before they need to collect garbage. make bench sets CPUTIME.
export GOFLAGS += '-toolexec=$(CPUTIME) env GOGC=off GOMEMLIMIT=1500MiB'

# Inlining takes a quarter of the compiler's time. Builds that share little with the product do without it, except where
# tests compute: in the standard library, SQLite, YAML, gRPC and compression. The last pattern that matches a package wins.
less_inlining = $(foreach p,github.com k8s.io sigs.k8s.io go.etcd.io go.opentelemetry.io gonum.org,'-gcflags=$p/...=-dwarf=false -l') \
	$(foreach p,klauspost ulikunitz,-gcflags=github.com/$p/...=-dwarf=false)

# SQLite is C translated to Go. The race detector cannot see its memory, and would make it ten times slower.
race_flags = -race $(less_inlining) $(foreach m,sqlite/lib libc memory,'-gcflags=modernc.org/$m=-race=false -dwarf=false')
# The detector clears its records of a large allocation by mapping new pages, and then faults on each. Overwriting them is faster.
export GORACE = clear_shadow_mmap_threshold=1073741824
raced = $$(jq -r '."race-packages" + ."race-tests" | keys[]' bin/test-plan.json)

# As root, Chromium raises the priority of its threads above that of the manager whose pages it waits for.
keep_priority := setpriv --bounding-set=-sys_nice --inh-caps=-sys_nice
run := $(shell $(keep_priority) echo $(keep_priority) 2>/dev/null) go run ./test/run
test_flags = -cpu 1 -parallel 4 -timeout 45m

# These two write the plan of the other jobs.
test:
	$(MAKE) test

costly: test
	$(run) costly -cpu 1 -parallel 4 -timeout 45m

packages:
	bash scripts/setup.sh

# Unlike go test -c, this links no programs.
compile-race: costly packages
	CGO_ENABLED=1 nice -n 10 go list -export -test $(race_flags) ./internal/base/tier $(raced) >/dev/null

machine-parts: packages
	bash scripts/emulated-build.sh || { echo "NOT ALL IS TESTED HERE: the parts of the emulated machine could not be built" >&2; [ -z "$$CI" ]; }

tools: machine-parts
	bash scripts/clients.sh
	go list -C tools/release -export tool >/dev/null
	(cd tools/web && npm ci --silent --no-audit --no-fund)
	export GOFLAGS="$$GOFLAGS $(less_inlining)"
	bash scripts/kubernetes.sh
	bash tools/pebble/build.sh

# It reuses what the short tests have compiled.
lint: costly packages
	nice -n 19 bash scripts/lint.sh

# One machine at a time, with its own share of the CPUs.
qemu: costly machine-parts
	$(run) -session qemu $(test_flags) -parallel 1

# Each run polls at a fast pace, whether or not it makes progress. Beside QEMU, more than two can starve each other.
lifecycle: costly tools
	$(run) lifecycle $(test_flags) -cpu 2 -parallel 2

# Many of these tests wait for half of their time.
general: costly tools
	$(run) -p 3 general $(test_flags)

# Tests in bubbles of testing/synctest crash the race detector on two CPUs (Go 1.26, timer.maybeRunChan), so whole packages get one.
race: compile-race tools
	export CGO_ENABLED=1
	$(run) -p 2 race-tests $(test_flags) $(race_flags) -cpu 2 || failed=1
	$(run) -p 2 race-packages $(test_flags) $(race_flags)
	[ -z "$${failed:-}" ]

nightly: costly tools
	$(run) nightly $(test_flags) -cpu 2
