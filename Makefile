# make check  for every day: format, vet, types, and the fast tests of what has changed
# make test   installs what the tests need and runs all of them, as continuous integration does
# make long   all tests with random seeds and full-length soaks, then make matrix
# make matrix runs the storage tests on PostgreSQL 14 and 18 and on Valkey (needs micromamba)
# make compat checks the released API, flags, config keys, routes and stored data (part of make test)
# make demo   runs the demo
# make tracker runs the issue tracker of examples/tracker
# make bench  enforces the speed limits (make speed) and compares with other servers (make compare)
# make web    builds the committed web files
# make release-test  builds in dist what people install, and tries it; nothing is published

GO        ?= go
NPM       ?= npm
GOFUMPT   = $(GO) run mvdan.cc/gofumpt@v0.12.0
STATIC    = $(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2
ERRCHECK  = $(GO) run github.com/kisielk/errcheck@v1.30.0
INEFF     = $(GO) run github.com/gordonklaus/ineffassign@v0.2.0
RELEASER  = $(GO) run github.com/goreleaser/goreleaser/v2@v2.17.0
GOFILES   = $(shell git ls-files -co --exclude-standard '*.go')

.PHONY: check format test demo tracker bench speed compare compat go-api web lint go-lint js-lint go-test js-test e2e fresh deps fuzz long matrix vuln release release-test clean

# Go keeps the results of tests, and runs those anew that a change can reach. So does Vitest for what
# differs from BASE.
BASE ?= main
check: js/node_modules/.installed format
	$(GO) vet ./...
	scripts/check-text
	scripts/check-width
	$(GO) test -short ./...
	cd js && $(NPM) run --silent typecheck && npx vitest run --changed $(BASE) --passWithNoTests --reporter=dot

test: deps go-lint go-api go-test js-lint js-test fresh e2e
	@echo "all tests passed"

demo:
	$(GO) run ./cmd/tidewire demo

tracker: js/node_modules/.installed
	$(GO) build -o tidewire ./cmd/tidewire
	cd js && $(NPM) run --silent build
	cd examples/tracker && $(NPM) install --no-audit --no-fund && PATH="$(CURDIR):$$PATH" $(NPM) start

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
	cd e2e/centrifuge && $(GO) vet ./...
	GOOS=darwin $(GO) vet ./hub ./internal/load
	GOOS=windows $(GO) build ./...
	$(STATIC) ./...
	$(ERRCHECK) -ignoretests -exclude .errcheck ./...
	$(INEFF) ./...
	$(GO) mod verify
	$(GO) mod tidy -diff
	scripts/check-text
	scripts/check-width

go-api:
	cd scripts/apicheck && $(GO) run . ../.. ../../compat/testdata/api.gz

compat: go-api
	$(GO) test -run '^TestReleased' . ./cmd/tidewire
	$(GO) test ./compat

go-test:
	$(GO) test -race -timeout 25m ./...

js-lint: js/node_modules/.installed
	cd js && $(NPM) run --silent lint

js-test: js/node_modules/.installed
	cd js && $(NPM) test --silent

# The committed web files are what the sources build to.
web: js/node_modules/.installed
	cd js && $(NPM) run --silent web

fresh: web
	@if [ -n "$$(git status --porcelain -- demo/dist console/dist cmd/tidewire/internal/adminui/dist)" ]; then echo "the web files are stale: run make web and commit"; git --no-pager diff --stat -- demo/dist console/dist cmd/tidewire/internal/adminui/dist; exit 1; fi

# Real Chromium against the real binary.
e2e: deps
	cd js && $(NPM) run --silent e2e

# Each fuzz target for a while; the corpora in testdata run in every go test.
FUZZTIME ?= 30s
fuzz:
	$(GO) test ./hub -run '^$$' -fuzz FuzzFeed -fuzztime $(FUZZTIME)
	$(GO) test ./internal/exact -run '^$$' -fuzz FuzzNames -fuzztime $(FUZZTIME)
	$(GO) test ./internal/claimpath -run '^$$' -fuzz FuzzScan -fuzztime $(FUZZTIME)
	$(GO) test ./internal/consolelink -run '^$$' -fuzz FuzzVerify -fuzztime $(FUZZTIME)
	$(GO) test ./internal/sse -run '^$$' -fuzz FuzzParseID -fuzztime $(FUZZTIME)
	$(GO) test ./wire -run '^$$' -fuzz FuzzDecode -fuzztime $(FUZZTIME)
	$(GO) test ./wire -run '^$$' -fuzz FuzzEnvelope -fuzztime $(FUZZTIME)
	$(GO) test ./ackbus -run '^$$' -fuzz FuzzMessage -fuzztime $(FUZZTIME)
	$(GO) test ./storage/postgres -run '^$$' -fuzz FuzzStream -fuzztime $(FUZZTIME)
	$(GO) test ./live/query -run '^$$' -fuzz FuzzCompile -fuzztime $(FUZZTIME)
	$(GO) test ./internal/rls -run '^$$' -fuzz FuzzImport -fuzztime $(FUZZTIME)
	$(GO) test ./live/query -run '^$$' -fuzz FuzzLexStatement -fuzztime $(FUZZTIME)
	$(GO) test ./live/row -run '^$$' -fuzz FuzzParseText -fuzztime $(FUZZTIME)
	$(GO) test ./live/row -run '^$$' -fuzz FuzzParseJSON -fuzztime $(FUZZTIME)
	$(GO) test ./object -run '^$$' -fuzz FuzzNamesAndTexts -fuzztime $(FUZZTIME)
	$(GO) test ./auth -run '^$$' -fuzz FuzzToken -fuzztime $(FUZZTIME)
	$(GO) test ./storage/nats -run '^$$' -fuzz FuzzDecode -fuzztime $(FUZZTIME)
	$(GO) test ./cmd/tidewire -run '^$$' -fuzz FuzzConfig -fuzztime $(FUZZTIME)

# The tests that take minutes: churn of a million connections, thousands of stalled readers, a client
# that runs for a thousand months.
long: export TIDEWIRE_TEST_LONG = 1
long: export TIDEWIRE_TEST_SEED ?= random
long: export TIDEWIRE_TEST_CONVERGENCE ?= 20
long: deps
	scripts/install-deps python3-django python3-psycopg2
	$(GO) test -count=1 -timeout 4h ./...
	cd js && $(NPM) run --silent long
	$(MAKE) matrix

matrix: deps
	GO="$(GO)" scripts/test-matrix

bench: speed
	$(MAKE) compare

# Needs an idle machine, and runs one package at a time.
speed: export TIDEWIRE_TEST_SPEED = 1
speed: deps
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
	$(GO) run golang.org/x/vuln/cmd/govulncheck@latest ./...

clean:
	rm -rf dist js/dist js/node_modules bench/bin tidewire
