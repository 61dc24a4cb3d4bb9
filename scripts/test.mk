# The jobs of make test-integration, and what each needs. They run the tests that make test has left to them; see test/run.
jobs = lint qemu general race lifecycle
.PHONY: all packages compile-race machine-parts tools nightly $(jobs)
all: $(jobs)

# In a whole run, no test starts until everything is compiled: compilers starve tests that have real-time limits.
# So would other jobs: a probe of a simulated node has 3 seconds. The general job and the lifecycle test therefore
# get two cores each. Between them, emulated machines and the race detector get one each.
ifeq ($(MAKECMDGOALS),)
general: tools compile-race
qemu race: general
lifecycle: qemu race
endif

SHELL := bash
export TIMEFORMAT = $@: %0R s, %0U + %0S s of CPU time

# Most runs of the compiler and the linker end before they need to collect garbage.
export GOFLAGS += '-toolexec=env GOGC=off GOMEMLIMIT=1500MiB'

# Inlining takes a quarter of the compiler's time. Builds that share little with the product do without it, except where
# tests compute: in the standard library, SQLite, YAML, gRPC and compression. The last pattern that matches a package wins.
less_inlining = $(foreach p,github.com k8s.io sigs.k8s.io go.etcd.io go.opentelemetry.io gonum.org,'-gcflags=$p/...=-dwarf=false -l') \
	$(foreach p,klauspost ulikunitz,-gcflags=github.com/$p/...=-dwarf=false)

# SQLite is C translated to Go. The race detector cannot see its memory, and would make it ten times slower.
race_flags = -race $(less_inlining) $(foreach m,sqlite/lib libc memory,'-gcflags=modernc.org/$m=-race=false -dwarf=false')
# The detector clears its records of a large allocation by mapping new pages, and then faults on each. Overwriting them is faster.
export GORACE = clear_shadow_mmap_threshold=1073741824
raced = $(shell jq -r '."race-packages" + ."race-tests" | keys[]' bin/test-plan.json)

# As root, Chromium raises the priority of its threads, which starves the other tests.
keep_priority := setpriv --bounding-set=-sys_nice --inh-caps=-sys_nice
run = time $(shell $(keep_priority) echo $(keep_priority) 2>/dev/null) go run ./test/run
test_flags = -cpu 1 -parallel 4 -timeout 45m

packages:
	bash scripts/setup.sh

# Unlike go test -c, this links no programs.
compile-race: packages
	export CGO_ENABLED=1; time go list -export -test $(race_flags) ./internal/base/tier $(raced) >/dev/null

machine-parts: packages
	bash scripts/emulated-build.sh || { echo "NOT ALL IS TESTED HERE: the parts of the emulated machine could not be built" >&2; [ -z "$$CI" ]; }

tools: machine-parts
	bash scripts/clients.sh
	cd tools/release && go list -export tool >/dev/null
	cd tools/web && npm ci --silent --no-audit --no-fund
	time for tool in $(if $(TALOS_MANAGER_KUBE_APISERVER),,kube-apiserver) pebble helm; do \
		GOFLAGS="$$GOFLAGS $(less_inlining)" bash tools/$$tool/build.sh || exit; done

# It has no timeouts, so it yields to the other jobs. With autogroup (see test/run), nice only makes it yield to builds.
lint: packages
	time nice -n 19 bash scripts/lint.sh

# Many of these tests wait for half of their time.
general: tools
	$(run) -p 3 general $(test_flags)

# One machine at a time: its clock goes on while it waits for a CPU.
qemu: machine-parts
	$(run) qemu $(test_flags) -parallel 1

# Tests in bubbles of testing/synctest crash the race detector on two CPUs (Go 1.26, timer.maybeRunChan), so whole packages get one.
race: compile-race tools
	export CGO_ENABLED=1; $(run) race-tests $(test_flags) $(race_flags) -cpu 2
	export CGO_ENABLED=1; $(run) race-packages $(test_flags) $(race_flags)

lifecycle: packages
	$(run) lifecycle $(test_flags) -cpu 2

# Only make test-nightly runs this job.
nightly: tools
	$(run) nightly $(test_flags) -cpu 2
