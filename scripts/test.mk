# The jobs of make test, and what each needs. The first two run at a low priority, and use the CPU time that the others leave.
# To run one job: bash scripts/test.sh JOB.
jobs = lint operations emulated race-demo tools web commands race protocols emulated-disks node-operations units mixed lifecycle
.PHONY: all packages compile compile-race machine-parts $(jobs)
all: $(jobs)

# In a whole run, no test starts until everything is compiled: compilers starve tests that have real-time limits.
# The lifecycle test runs four managers and their simulators, so it waits for the other tests with such limits.
ifeq ($(MAKECMDGOALS),)
$(filter-out lint tools,$(jobs)): tools compile-race
lifecycle: $(filter-out lint %operations lifecycle,$(jobs))
endif

SHELL := bash
export TIMEFORMAT = $@: %0R s, %0U + %0S s of processor time

# With more than one processor a test spends a third more on waking its threads.
go_test = time go test -vet=off -count=1 -cpu 1 -parallel 4 -p 1 -timeout 45m

emulated_tests = ^(TestAnEmulatedServerIsInstalledAndGetsItsConfigOnce|TestAnEmulatedMachineBootsWithAnOwnExtension|TestLeftoversOnRealDisksAreSeenAndClearedAway|TestAnImageIsWrittenOverALiveMirrorOfARealMachine)$$

# The race detector runs in all tests of raced, and in the concurrent tests of mixed. Operations and the simulator get it from raced_demos.
# A test that runs with the detector does not run again without it.
raced_demos = TestTheDemoSurvivesInjectedFaults|TestAServiceAnswersWhileEachNodeIsUpgraded
raced = $(addprefix ./internal/,access bootconfig kube provider/hcloud provider/robot talos workflow)
mixed = ./client $(addprefix ./internal/,api imagecache patches reconcile store web)
live_updates = Stream|Watch|Browsers|Publish|ChangeReaches|ManyChanges|AsTheyChange|Followed|Outlives|Reloads|SwitchesTo
concurrent = $(live_updates)|AtOnce|Replica|UnderLoad|Concurrent|Wins|Batch|NotBothSaved|WhileOthers|OneDownload|StillFetched|Resumes|ManyDeadNodes
# SQLite is C translated to Go. The race detector cannot see its memory, and would make it ten times slower.
race_flags = -race $(foreach m,sqlite/lib libc memory,'-gcflags=modernc.org/$m=-race=false -dwarf=false')
# The detector clears its records of a large allocation by mapping new pages, and then faults on each. Overwriting them is faster.
export GORACE = clear_shadow_mmap_threshold=1073741824

tested = $(subst github.com/talos-manager/talos-manager,.,$(shell go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...))
test_imports = $(sort $(shell go list -f '{{join .TestImports " "}} {{join .XTestImports " "}}' $1))
plain = $(filter-out $(raced),$(tested))
node-operations = ./internal/operation/node
operations = $(filter-out $(node-operations),$(filter ./internal/operation%,$(plain)))
commands = ./internal/cli ./cmd/talos-manager
protocols = $(addprefix ./internal/,app drill rescue simulator/talosnode web/webtest)

packages:
	bash scripts/setup.sh

# Jobs that start together would each compile what they share. Unlike go build, this links no programs.
compile:
	time go list -export ./... $(call test_imports,./...) >/dev/null

compile-race: packages
	export CGO_ENABLED=1; time go list -export $(race_flags) $(call test_imports,$(raced) $(mixed) ./internal/demo) ./internal/demo >/dev/null

machine-parts: packages
	bash scripts/emulated-build.sh || { echo "NOT ALL IS TESTED HERE: the parts of the emulated machine could not be built" >&2; [ -z "$$CI" ]; }

tools: machine-parts compile
	bash scripts/clients.sh
	cd tools/release && go list -export tool >/dev/null
	cd tools/web && npm ci --silent --no-audit --no-fund
	time for tool in $(if $(TALOS_MANAGER_KUBE_APISERVER),,kube-apiserver) pebble helm; do bash tools/$$tool/build.sh || exit; done

# It has no timeouts, so it can make do with the processor time that waiting tests leave.
lint: packages compile
	time nice -n 19 bash scripts/lint.sh

# These need none of the tools.
units: packages compile
	$(go_test) -skip '$(emulated_tests)|$(raced_demos)' $(filter-out $(mixed) $(commands) $(operations) $(node-operations) $(protocols),$(plain))

mixed: packages compile
	$(go_test) -skip '$(concurrent)' $(filter-out ./internal/web,$(mixed))

web: tools
	$(go_test) -skip '$(concurrent)' ./internal/web

commands protocols: tools
	$(go_test) -skip '$(emulated_tests)|^TestLifecycle$$' $($@)

lifecycle: packages compile
	$(go_test) -cpu 2 -run '^TestLifecycle$$' ./cmd/talos-manager

# Their clock stands still while they wait for a processor, so they yield it to tests whose clock does not.
# As one job, they would end long after all others.
operations node-operations: tools
	renice -n 5 $$$$ >/dev/null; $(go_test) -skip '$(emulated_tests)' $($@)

race-demo: compile-race
	export CGO_ENABLED=1; $(go_test) $(race_flags) -cpu 2 -run '$(raced_demos)' ./internal/demo

# Tests in bubbles of testing/synctest crash the race detector on two processors (Go 1.26, timer.maybeRunChan), so raced gets one.
race: race-demo tools
	export CGO_ENABLED=1; $(go_test) $(race_flags) $(raced)
	export CGO_ENABLED=1; $(go_test) $(race_flags) -cpu 2 -run '$(concurrent)' $(mixed)

# One machine at a time in each job: its clock goes on while it waits for a processor. As one job, they would end long after all others.
emulated: machine-parts compile
	$(go_test) -parallel 1 -run '$(emulated_tests)' ./cmd/talos-manager

# It needs no tools, but waiting for them makes it start last.
emulated-disks: tools
	$(go_test) -parallel 1 -run '$(emulated_tests)' ./internal/rescue ./internal/installer
