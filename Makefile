# make check  for every day: format, vet, types, and the fast tests of what has changed
# make test   installs what the tests need and runs all of them, as continuous integration does
# make long   all tests with random seeds, full-length soaks, Firefox and the starters (LONG_PIECES)
# make fuzz   runs every fuzz target for FUZZTIME
# make matrix runs the storage tests on PostgreSQL 14 and 18 and on Valkey (needs micromamba)
# make compat checks the released API, flags, config keys, routes and stored data (part of make test)
# make demo   runs the demo
# make tracker runs the issue tracker of examples/tracker
# make workspace runs the team chat of examples/workspace, with its own PostgreSQL
# make bench  enforces the speed limits (make speed) and compares with other servers (make compare)
# make docs   builds the documentation site in site/dist; a broken link fails
# make web    builds the committed web files
# make release-test  builds in dist what people install, and tries it; nothing is published

GO        ?= go
NPM       ?= npm
# Each scripts/tools/*.mod locks some tools and their dependencies.
TOOL      = $(GO) tool -modfile=scripts/tools/$(1).mod
GOFUMPT   = $(call TOOL,lint) gofumpt
STATIC    = $(call TOOL,lint) staticcheck
ERRCHECK  = $(call TOOL,lint) errcheck
INEFF     = $(call TOOL,lint) ineffassign
GOTESTSUM = $(call TOOL,test) gotestsum
RELEASER  = $(call TOOL,release) goreleaser
GOFILES   = $(shell git ls-files -co --exclude-standard '*.go')

# SQLite is 222,000 lines of generated Go, which the race detector slows down most. make long
# instruments it too. The detector needs a C compiler, whose absence scripts/install-deps reports.
RACE      = $(if $(or $(filter true,$(CI)),$(shell command -v $$($(GO) env CC))),-race)
RACEFLAGS = $(RACE) -gcflags=github.com/ncruces/go-sqlite3-wasm/...=-race=false

# The gate runs these packages without the race detector, and make long-race with it. They test
# sequential code, a separate process, or concurrent packages whose own tests have the detector.
PLAIN_PACKAGES = ./cmd/tidewire ./cmd/tidewire/internal/accesslint ./test/compat ./docs \
	./integration/relations ./test/integration/rowsecurity ./test/integration/writes ./live/query
# These tests of other packages run without it too. They simulate long times or move large amounts
# of data, which the detector makes several times slower, and others run the same code with it.
HEAVY_PACKAGES = ./client ./hub ./test/integration
HEAVY_TESTS = TestRostersOfObserversEqualTheServers TestProgramRunsForAMonth \
	TestStalledReadersHarmNoOther TestSimulatedMembersOfALogMissNothing \
	TestTheLargestMessageReachesAllAndALargerOneNobody TestCatchUpMissesNothingAndHoldsNobodyUp \
	TestNodeThatMissedALeaveForGoodForgetsWhoLeft TestRostersAreWholeAfterALongOutage \
	TestTheLargestFrameOfAClientIsAnsweredAndReachesAll TestSlowFollowersAreCheap \
	TestTheLargestTextOfAnObjectReachesFollowersAndALargerOneNobody TestJoinStormIsCoalesced
HEAVY = '^($(subst $() ,|,$(strip $(HEAVY_TESTS))))$$'
# These tests kill servers and cut connections under load.
FAULT_PACKAGES = ./test/faults
# $(call EXCEPT,PATTERNS) lists all other packages.
EXCEPT = $(filter-out $(shell $(GO) list $(1)),$(shell $(GO) list ./...))

# In make test, scripts/gate names a folder for the server's binary and the runners' reports. Its
# stages then use what the stage build has made.
RUN_DIR   = $(TIDEWIRE_TEST_RUN_DIR)
GO_TEST   = $(GOTESTSUM) --format standard-quiet --hide-summary skipped $(if $(RUN_DIR),--jsonfile $(RUN_DIR)/$@.json) -- -vet=off -count=1 -timeout 25m
VITEST_REPORT = $(if $(RUN_DIR),-- --reporter=default --reporter=json --outputFile.json=$(RUN_DIR)/$@.json)

.PHONY: docs build peers js-build postgres-newest check format test demo tracker workspace bench speed compare compat go-api web lint go-lint js-lint go-test go-race go-plain go-heavy go-faults js-test js-package e2e fresh deps fuzz long matrix vuln release release-test clean

# Go keeps the results of tests, and runs those anew that a change can reach. So does Vitest for what
# differs from BASE.
BASE ?= main
check: js/node_modules/.installed format
	$(GO) vet ./...
	scripts/check-text
	scripts/check-width
	$(GO) test -short ./...
	cd js && $(NPM) run --silent typecheck && npx vitest run --changed $(BASE) --passWithNoTests --reporter=dot

test:
	@scripts/gate

build: js-build
	$(GO) build -o $(or $(RUN_DIR),.)/tidewire ./cmd/tidewire

# A browser test builds this within a timeout, which an empty build cache can exceed.
peers:
	$(GO) build -o /dev/null ./test/peers/ackbus

js-build: js/node_modules/.installed
	cd js && $(NPM) run --silent build

demo:
	$(GO) run ./cmd/tidewire demo

tracker: build
	cd examples/tracker && $(NPM) ci --no-audit --no-fund && PATH="$(CURDIR):$$PATH" $(NPM) start

workspace: build
	scripts/install-deps --only postgresql
	cd examples/workspace && $(NPM) ci --no-audit --no-fund && PATH="$(CURDIR):$$PATH" $(NPM) start

# Debian packages and npm modules; nothing is downloaded that is there already.
deps: js/node_modules/.installed
	scripts/install-deps

# The marker is a copy of the lock file: a checkout that only touches that file installs nothing.
# npm would empty the directory behind a link, which other checkouts may use, so the link goes first.
js/node_modules/.installed: js/package-lock.json
	@cmp -s $< $@ || { \
		if [ -L js/node_modules ]; then rm js/node_modules; fi; \
		cd js && $(NPM) ci --no-audit --no-fund; \
	}
	@cp $< $@

lint: go-lint js-lint

format:
	@out=$$($(GOFUMPT) -l $(GOFILES)); if [ -n "$$out" ]; then echo "gofumpt would change:"; echo "$$out"; exit 1; fi

go-lint: format
	$(GO) vet ./...
	cd bench && $(GO) vet ./...
	cd scripts/apicheck && $(GO) vet .
	cd test/peers/centrifuge && $(GO) vet ./...
	$(STATIC) ./...
	$(ERRCHECK) -ignoretests -exclude .errcheck ./...
	$(INEFF) ./...
	$(GO) mod verify
	$(GO) mod tidy -diff
	scripts/check-text
	scripts/check-width

go-api:
	cd scripts/apicheck && $(GO) run . ../.. ../../test/compat/testdata/api.gz

compat: go-api
	$(GO) test -run '^TestReleased' . ./cmd/tidewire
	$(GO) test ./test/compat

go-test: go-race go-plain go-heavy go-faults

# By default, a program with the race detector sleeps for a second before it exits. This is the
# longest stage, and with only two packages at a time it would end long after the other lanes.
go-race: export GORACE = atexit_sleep_ms=0
go-race:
	@$(GO_TEST) -p 3 $(RACEFLAGS) -skip $(HEAVY) $(call EXCEPT,$(PLAIN_PACKAGES) $(FAULT_PACKAGES))

go-plain:
	$(GO_TEST) $(PLAIN_PACKAGES)

go-heavy:
	$(GO_TEST) -run $(HEAVY) $(HEAVY_PACKAGES)

# These tests mostly wait, so more of them run at once than two cores would allow by default.
go-faults:
	$(GO_TEST) -parallel 4 $(FAULT_PACKAGES)

postgres-newest:
	GO="$(GO)" GO_TEST_FLAGS=-vet=off scripts/test-matrix analysis

js-test js-package e2e: export NO_COLOR = 1

js-lint: $(if $(RUN_DIR),,js-build)
	cd js && $(NPM) run --silent lint:built

js-test: js/node_modules/.installed
	cd js && $(NPM) test --silent $(VITEST_REPORT)

# The suites of the framework bindings, against the files of the packed tarball.
js-package: $(if $(RUN_DIR),,js-build)
	cd js && $(NPM) run --silent test:package $(VITEST_REPORT)

# The committed web files are what the sources build to.
web: js/node_modules/.installed
	cd js && $(NPM) run --silent web

docs:
	cd site && $(NPM) ci --no-audit --no-fund && $(NPM) run --silent build

fresh: web
	@if [ -n "$$(git status --porcelain -- demo/dist console/dist cmd/tidewire/internal/adminui/dist)" ]; then echo "the web files are stale: run make web and commit"; git --no-pager diff --stat -- demo/dist console/dist cmd/tidewire/internal/adminui/dist; exit 1; fi

# Real Chromium against the real binary.
e2e: $(if $(RUN_DIR),,deps)
	cd js && $(NPM) run --silent e2e $(VITEST_REPORT)

# Each fuzz target for a while; the corpora in testdata run in every go test.
FUZZTIME ?= 30s
fuzz:
	GO="$(GO)" FUZZTIME=$(FUZZTIME) scripts/fuzz

# The tests that take minutes: churn of a million connections, thousands of stalled readers, a client
# that runs for a thousand months. Each piece can run alone, and one that fails stops no other.
LONG_SOAKS  = long-go long-integration long-faults long-js long-browser
LONG_PIECES = docs long-cross long-race $(LONG_SOAKS) matrix
.PHONY: $(LONG_PIECES) long-deps

long:
	$(MAKE) --keep-going --jobs=1 $(LONG_PIECES)

long long-race $(LONG_SOAKS): export TIDEWIRE_TEST_SEED ?= random
$(LONG_SOAKS): export TIDEWIRE_TEST_LONG = 1
$(LONG_SOAKS): export TIDEWIRE_TEST_CONVERGENCE ?= 20
long-race $(LONG_SOAKS): long-deps

long-deps: deps
	scripts/install-deps firefox-esr ruby python3-django python3-psycopg2

long-cross:
	GOOS=darwin $(GO) vet ./hub ./internal/load
	GOOS=windows $(GO) build ./...

# The gate's sizes, with the race detector in all packages and in SQLite's code.
long-race:
	env -u TIDEWIRE_TEST_LONG -u TIDEWIRE_TEST_CONVERGENCE $(GO) test -race -count=1 -timeout 1h ./...

long-go:
	@$(GO) test -count=1 -timeout 4h $(call EXCEPT,./test/integration/... $(FAULT_PACKAGES))

long-integration:
	$(GO) test -count=1 -timeout 4h ./test/integration/...

long-faults:
	$(GO) test -count=1 -timeout 4h $(FAULT_PACKAGES)

long-js: js-build
	cd js && $(NPM) test --silent && $(NPM) run --silent test:package

# A browser test builds Centrifuge within a timeout, which an empty build cache can exceed.
long-browser: peers
	cd test/peers/centrifuge && $(GO) build -o /dev/null .
	cd js && $(NPM) run --silent e2e

matrix: deps
	GO="$(GO)" scripts/test-matrix

bench: speed
	$(MAKE) compare

# Needs an idle machine, and runs one package at a time.
speed: export TIDEWIRE_TEST_SPEED = 1
speed: deps
	scripts/install-deps firefox-esr
	$(GO) test -count=1 -p 1 -timeout 30m ./...
	cd js && $(NPM) run --silent bench

compare:
	cd bench && $(GO) run .

# All packages have the version of the browser package.
release: js/node_modules/.installed
	VERSION=$$(node -p "require('./js/package.json').version") $(RELEASER) release --snapshot --clean
	packaging/stage

# The packages are installed, upgraded and removed in copies of this machine. That needs root.
release-test: js/node_modules/.installed
	scripts/install-deps podman runc rpm systemd
	$(RELEASER) check
	$(MAKE) release
	cd packaging && $(GO) vet . && $(GO) test -count=1 -timeout 20m .
	cd js && TIDEWIRE_TEST_LONG=1 $(NPM) run --silent e2e -- e2e/install

# Needs the vulnerability database from the network.
vuln:
	$(call TOOL,vuln) govulncheck ./...

clean:
	rm -rf dist site/dist site/node_modules js/llms.txt js/dist js/node_modules bench/bin tidewire
