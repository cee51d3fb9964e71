# make test   tests the ordinary cases of every feature on SQLite and PostgreSQL, and the client
# make check  for every day: format, vet, types, and the fast tests of what has changed
# make ci     the stages of continuous integration: lint, test, race, neighbours, mysql, browser and faults
# make long   rare cases, full sizes, the whole race suite, other versions and the starters (LONG_PIECES)
# make soak   the long tests with random seeds, and the convergence runs (SOAK_PIECES); takes hours
# make fuzz   runs every fuzz target for FUZZTIME
# make matrix runs the storage tests on PostgreSQL 14 and 18 and on Valkey (needs micromamba)
# make mysql  runs the tests of MySQL on version 8.4 (needs micromamba; part of make ci)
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
RELEASER  = $(call TOOL,release) goreleaser
GOFILES   = $(shell git ls-files -co --exclude-standard '*.go')

# In a stage, scripts/stage names a folder for the server's binary and the runners' reports. Its
# steps then use what the earlier steps have built.
RUN_DIR   = $(TIDEWIRE_TEST_RUN_DIR)
VITEST_REPORT = $(if $(RUN_DIR),-- --reporter=default --reporter=json --outputFile.json=$(RUN_DIR)/$@.json)

# The steps that scripts/gotest runs.
GO_STEPS = go-test go-race go-neighbours go-faults go-long-race go-long-go go-long-integration go-long-faults

# The steps that scripts/test-mysql runs, each on the server of its name.
MYSQL_STEPS = go-mysql-8.4 go-mysql-8.0 go-mysql-9.6 go-mariadb

.PHONY: ci lint test race neighbours mysql browser faults check format docs web fresh build clean
.PHONY: deps lint-deps test-deps race-deps server-deps browser-deps orm-deps adapter-deps binary peers nats-server
.PHONY: go-lint go-module go-cross go-matrix go-adapters-mysql $(GO_STEPS) $(MYSQL_STEPS)
.PHONY: js-build js-bundle js-lint js-test js-server js-package js-native e2e php-lint python-lint ruby-lint
.PHONY: demo tracker workspace bench speed compare fuzz long soak matrix vuln release release-test

JS_MODULES  = js/node_modules/.installed
ALL_MODULES = $(JS_MODULES) js/e2e/node_modules/.installed

# Go keeps the results of tests, and runs those anew that a change can reach. So does Vitest for what
# differs from BASE.
BASE ?= main
check: $(ALL_MODULES) format
	$(GO) vet ./...
	$(GO) test -short ./...
	cd js && $(NPM) run --silent typecheck && npx vitest run --changed $(BASE) --passWithNoTests --reporter=dot

ci:
	@.ci/run

# The stages, each with its steps. go-test tells neighbours and faults which tests are theirs.
lint:
	@scripts/stage $@ lint-deps format js-build js-lint python-lint ruby-lint fresh go-lint
test:
	@scripts/stage $@ test-deps binary go-test go-module js-bundle js-test js-server
race:
	@scripts/stage $@ race-deps go-race
neighbours:
	@scripts/stage $@ race-deps server-deps orm-deps adapter-deps nats-server binary go-test go-neighbours
mysql:
	@scripts/stage $@ server-deps adapter-deps binary go-mysql-8.4
browser:
	@scripts/stage $@ server-deps browser-deps nats-server binary peers php-lint js-build js-package js-native e2e
faults:
	@scripts/stage $@ server-deps nats-server binary go-test go-faults

build: js-build binary

binary:
	$(GO) build -o $(or $(RUN_DIR),.)/tidewire ./cmd/tidewire

# A browser test builds this within a timeout, which an empty build cache can exceed.
peers:
	$(GO) build -o /dev/null ./test/peers/ackbus

# Go keeps the program in its cache, where the tests find it.
nats-server:
	$(call TOOL,nats) nats-server --version

js-build: $(JS_MODULES)
	cd js && $(NPM) run --silent build

# As much of the package as runs in Node. A full build that is current stays.
js-bundle: $(JS_MODULES)
	cd js && $(NPM) run --silent build:bundle

demo:
	$(GO) run ./cmd/tidewire demo

tracker: build
	cd examples/tracker && $(NPM) ci --no-audit --no-fund && PATH="$(CURDIR):$$PATH" $(NPM) start

workspace: build
	scripts/install-deps postgresql
	cd examples/workspace && $(NPM) ci --no-audit --no-fund && PATH="$(CURDIR):$$PATH" $(NPM) start

# Debian packages and npm modules; nothing is downloaded that is there already.
deps: lint-deps test-deps race-deps server-deps browser-deps orm-deps adapter-deps
orm-deps: test/integration/writes/testdata/orms/node_modules/.installed
# The fixtures of test/adapters. Those of Python install their own packages from conda-forge.
adapter-deps: test/adapters/testdata/node/node_modules/.installed js-bundle
	scripts/install-deps puma ruby-rails ruby-pg ruby-sqlite3 php-cli php-laravel-framework php-pgsql php-sqlite3
lint-deps: $(ALL_MODULES)
	scripts/install-deps perl rubocop
test-deps: $(JS_MODULES)
	scripts/install-deps postgresql
race-deps:
	scripts/install-deps postgresql gcc libc6-dev
server-deps:
	scripts/install-deps postgresql redis-server nats-server pgbouncer nginx haproxy prometheus sqlite3 curl jq procps locales
browser-deps: $(ALL_MODULES)
	scripts/install-deps chromium chromium-headless-shell python3 php-cli composer php-laravel-framework php-sqlite3

js/e2e/node_modules/.installed: | $(JS_MODULES)

# The marker is a copy of the lock file: a checkout that only touches that file installs nothing.
# npm would empty the directory behind a link, which other checkouts may use, so the link goes first.
%/node_modules/.installed: %/package-lock.json
	@cmp -s $< $@ || { \
		if [ -L $(@D) ]; then rm $(@D); fi; \
		cd $* && $(NPM) ci --no-audit --no-fund --loglevel=error; \
	}
	@cp $< $@

format:
	@out=$$($(GOFUMPT) -l $(GOFILES)); if [ -n "$$out" ]; then echo "gofumpt would change:"; echo "$$out"; exit 1; fi
	scripts/check-text
	scripts/check-width

go-lint: export GOGC = 400
go-lint: export GOMEMLIMIT = 4GiB
go-lint:
	$(GO) vet ./...
	$(STATIC) ./...
	$(ERRCHECK) -ignoretests -exclude .errcheck ./...
	$(INEFF) ./...
	for module in endpoints endpoints/pgxtrace; do \
		static=$$($(call TOOL,lint) -n staticcheck) && (cd $$module && $(GO) vet . && $$static . && $(GO) mod tidy -diff) || exit; \
	done
	$(GO) mod verify
	$(GO) mod tidy -diff

# The adapter for Go is a module of its own.
go-module:
	cd endpoints && $(GO) test .

# By default, a program with the race detector sleeps for a second before it exits.
go-race go-neighbours go-long-race: export GORACE = atexit_sleep_ms=0
$(GO_STEPS):
	@$(GO) run ./scripts/gotest $(@:go-%=%) $(or $(RUN_DIR),$(error $@ is a step: run make $(@:go-%=%)))

$(MYSQL_STEPS):
	@GO="$(GO)" scripts/test-mysql $(@:go-%=%)

js-lint js-test js-server js-package js-native e2e: export NO_COLOR = 1

js-lint: $(ALL_MODULES) $(if $(RUN_DIR),,js-build)
	cd js && $(NPM) run --silent lint:built

js-test: $(JS_MODULES)
	cd js && $(NPM) test --silent $(VITEST_REPORT)

# The built client against the binary, in Node.
js-server: $(JS_MODULES)
	cd js && $(NPM) run --silent test:server $(VITEST_REPORT)

# The suites of the framework bindings, against the files of the packed tarball.
js-package: $(if $(RUN_DIR),,js-build)
	cd js && $(NPM) run --silent test:package $(VITEST_REPORT)

# The packed tarball through Metro and hermesc, with React Native's globals. It installs them itself.
js-native: $(JS_MODULES)
	cd js && $(NPM) run --silent test:native $(VITEST_REPORT)

# The committed web files are what the sources build to.
web: $(JS_MODULES)
	cd js && $(NPM) run --silent web

docs:
	cd site && $(NPM) ci --no-audit --no-fund && $(NPM) run --silent build

WEB_FILES = internal/cli/demo/dist internal/server/console/dist internal/server/adminui/dist internal/node/pagescript/dist '*/page.min.js'
fresh: web
	@if [ -n "$$(git status --porcelain -- $(WEB_FILES))" ]; then echo "the web files are stale: run make web and commit"; git --no-pager diff --stat -- $(WEB_FILES); exit 1; fi

python-lint:
	scripts/lint-python

RUBY_FOLDERS = ruby $(wildcard test/adapters/testdata/rails js/e2e/locked/rails)
ruby-lint:
	@if command -v rubocop >/dev/null; then rubocop --cache false -c ruby/.rubocop.yml $(RUBY_FOLDERS); else echo "skipped: Ruby's linter"; fi

# PHP comes with the browser tests, so this is a step of their stage.
php-lint:
	@if command -v php >/dev/null; then for file in $$(find php -name '*.php'); do php -l $$file || exit; done; else echo "skipped: PHP's linter"; fi

# Real Chromium against the real binary.
e2e: $(if $(RUN_DIR),,deps)
	cd js && $(NPM) run --silent e2e $(VITEST_REPORT)

# Each fuzz target for a while; the corpora in testdata run in every go test.
FUZZTIME ?= 30s
fuzz:
	GO="$(GO)" FUZZTIME=$(FUZZTIME) scripts/fuzz

# Each piece can run alone, and one that fails stops no other.
FULL_SIZE   = long-go long-integration long-faults long-js long-browser
LONG_PIECES = docs long-cross long-race $(FULL_SIZE) matrix long-mysql long-adapters
SOAK_PIECES = $(FULL_SIZE:long-%=soak-%)
.PHONY: $(LONG_PIECES) $(SOAK_PIECES) long-deps backend-deps centrifuge

long:
	$(MAKE) --keep-going --jobs=1 $(LONG_PIECES)
soak:
	$(MAKE) --keep-going --jobs=1 $(SOAK_PIECES)

$(SOAK_PIECES): export TIDEWIRE_TEST_SEED ?= random
$(SOAK_PIECES): export TIDEWIRE_TEST_CONVERGENCE ?= 20
$(SOAK_PIECES):
	$(MAKE) $(@:soak-%=long-%)

$(FULL_SIZE): export TIDEWIRE_TEST_LONG = 1
long-race long-go long-integration:
	@scripts/stage $@ long-deps nats-server binary go-$@
long-faults:
	@scripts/stage $@ long-deps backend-deps nats-server binary go-$@
long-js:
	@scripts/stage $@ long-deps nats-server binary js-build js-test js-server
long-browser:
	@scripts/stage $@ long-deps nats-server binary peers centrifuge js-build js-native e2e
long-mysql:
	@scripts/stage $@ server-deps adapter-deps binary go-mariadb go-mysql-8.0 go-mysql-9.6
long-adapters:
	@scripts/stage $@ long-deps go-adapters-mysql
long-cross:
	@scripts/stage $@ go-cross
matrix:
	@scripts/stage $@ deps go-matrix

long-deps: deps
	scripts/install-deps firefox-esr ruby python3-django python3-psycopg2 php-mysql
	scripts/install-deps git ruby-bundler ruby-mysql2
backend-deps:
	scripts/install-deps bundler puma ruby-rails ruby-pg composer php-laravel-framework php-pgsql

# A browser test builds this within a timeout, which an empty build cache can exceed.
centrifuge:
	cd test/peers/centrifuge && $(GO) build -o /dev/null .

go-cross:
	cd bench && $(GO) vet ./...
	cd test/peers/centrifuge && $(GO) vet ./...
	GOOS=darwin $(GO) vet ./internal/hub ./internal/cli/load
	GOOS=windows $(GO) build ./...

# The piece long-go runs the same fixtures on PostgreSQL and SQLite.
go-adapters-mysql:
	scripts/test-mysql mysql-8.4 $(GO) test -count=1 ./test/adapters -run .

go-matrix:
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
release: $(JS_MODULES)
	VERSION=$$(node -p "require('./js/package.json').version") $(RELEASER) release --snapshot --clean
	packaging/stage

# The packages are installed, upgraded and removed in copies of this machine. That needs root.
release-test: deps
	scripts/install-deps podman runc rpm systemd
	$(RELEASER) check
	$(MAKE) release
	cd packaging && $(GO) vet . && $(GO) test -count=1 -timeout 20m .
	cd js && TIDEWIRE_TEST_LONG=1 $(NPM) run --silent e2e -- e2e/install

# Needs the vulnerability database from the network.
vuln:
	$(call TOOL,vuln) govulncheck ./...

clean:
	rm -rf dist site/dist site/node_modules js/llms.txt js/SKILL.md js/dist js/node_modules js/e2e/node_modules bench/bin tidewire
