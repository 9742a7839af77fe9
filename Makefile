# Leasehold. `make run` shows it; `make test` proves it. On a bare machine only Go, make and git are needed.
SHELL       := /bin/bash
GO          ?= go
VERSION     ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
PROTO       := $(shell find proto -name '*.proto')
LONGEST     := ./cluster ./feed/feedtest ./cluster/ingest $(addprefix ./feed/kea/internal/,database pages leasefile) # packages whose tests take longest: first, so that the others fill up what they leave idle
WATCHED     := /(fsm|protocol)(/|$$)
MODELS      := /(fsm|fsm/store(/internal/.*)?|protocol/leasequery)$$
BROWSER     := internal/tools/browser
FUZZTIME    ?= 20s
SOAK        ?= 5m
NIGHT       ?= 2m
SIMULATE    ?= 10m
DEBIAN      := protobuf-compiler tshark iproute2 procps strace logrotate nftables keepalived bird2 kea-dhcp6-server kea-dhcp4-server kea-ctrl-agent kea-admin isc-dhcp-server isc-dhcp-relay isc-dhcp-client iputils-ping dnsmasq-base postgresql mariadb-server prometheus jq systemd chromium
KEA         ?= bookworm trixie sid # releases of Debian, which have Kea 2.2, 2.6 and 3.0
MYSQL       := $(CURDIR)/.tools/mysql
DIST        ?= deb/amd64 deb/arm64 rpm/amd64 rpm/arm64
IMAGE       ?= leasehold
PROGRAMS    := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 freebsd/amd64 freebsd/arm64

# The same for the program and the tests, so that they share what is compiled. Neither keeps the debugger's data, so none is made.
export GOFLAGS := $(sort $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false)

# A part is one run of go test. It prints its own failures, and leaves its results in RESULTS for the last lines of $(call parts,...).
# The compiler gets more memory and one thread, which saves a quarter of its processor time, and a low priority, so that it does not hold up the clusters of running tests.
RESULTS     ?= $(CURDIR)/.tools/results
GOTESTSUM   := $(GO) tool -modfile=internal/tools/gotestsum/go.mod gotestsum
TOOLEXEC    := -toolexec 'nice env GOGC=400 GOMAXPROCS=1'
PART         = $(GOTESTSUM) --format $(or $(FORMAT),pkgname) --format-hide-empty-pkg --jsonfile $(RESULTS)/$@.json --raw-command -- \
		$(GO) test $(if $(IN),-C $(IN)) -json -vet=off -count=1 $(TOOLEXEC)
RACE         = $(PART) -race -shuffle=on -p 2 -parallel 3 -timeout 20m

# $(call parts,PARTS,WAITING PARTS,QUIET PARTS) runs PARTS three at a time, WAITING PARTS two at a time, and QUIET PARTS one by one, all of them
# also after a failure. It ends with what passed, failed and was skipped.
define parts
	@rm -rf $(RESULTS) && mkdir -p $(RESULTS)
	-@$(MAKE) --no-print-directory -k -j3 $(1)
	-@$(if $(2),$(MAKE) --no-print-directory -k -j2 $(2))
	-@$(if $(3),$(MAKE) --no-print-directory -k -j1 $(3))
	@echo; echo "== all parts of make $@"; $(GOTESTSUM) --format none --hide-summary output --raw-command -- cat $(RESULTS)/*.json; status=0; \
		for part in $(1) $(2) $(3); do if [ -e $(RESULTS)/$$part.passed ]; then echo "passed: $$part"; else echo "FAILED: $$part"; status=1; fi; done; \
		exit $$status
endef
PASSED       = @touch $(RESULTS)/$@.passed

.PHONY: help build run screenshot demo quick test test-all test-install race bench faults simulate simulate-days interop kubernetes image fuzz verify lint proto tidy clean packages dist release

help: ## list what can be made
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 15

build: bin/leasehold ## bin/leasehold, static, version stamped from git

.PHONY: bin/leasehold
bin/leasehold:
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags "-s -w -X main.version=$(VERSION)" -o bin/leasehold ./cmd/leasehold

run: build ## three nodes on this machine, with a sample network and the page, until Ctrl-C
	bin/leasehold dev --sample

screenshot: packages ## docs/ui.png, from the page of make run; with SCREENSHOTS=DIR also every kind of page, light, dark and on a phone
	PICTURE="$(CURDIR)/docs/ui.png" SCREENSHOTS="$(abspath $(SCREENSHOTS))" CGO_ENABLED=0 $(GO) test -C $(BROWSER) -count=1 -v -run '^(TestPicture$(if $(SCREENSHOTS),|TestPage|TestHelpDesk))$$'

demo: build ## a three-node cluster on this machine, fed, asked, killed and asked again
	./bin/leasehold demo

# The tests of protocol/bulk mostly wait. They start first, so that the others run meanwhile.
quick: ## the unit tests
	CGO_ENABLED=0 $(GO) test -vet=off -short $(TOOLEXEC) -p 5 -parallel 3 ./protocol/bulk ./...

test: quick build ## the unit tests, and a cluster of real processes on loopback; needs no root, and installs nothing
	CGO_ENABLED=0 $(GO) test -vet=off -run '^TestNodesAnswerIPv4$$' ./cmd/leasehold/systemtest
	bin/leasehold demo
	@echo "passed. For the tests with real DHCP servers, namespaces, a browser and the race detector: make test-all"

TEST_PARTS  := test-system test-others test-race test-browser test-race-models
test-all: export RAPID_CHECKS ?= 30
test-all: packages ## also real DHCP servers, namespaces, a browser and the race detector; as root it installs Debian packages
ifdef PACKAGES
	$(GO) test -race -shuffle=on $(PACKAGES)
else
	$(call parts,$(TEST_PARTS))
endif

test-install: packages ## the tests that install a package or an earlier release, and follow the manual; make verify tests upgrades
	$(call parts,test-install-pages)

race: export LEASEHOLD_WHOLE = 1
race: packages ## every test with the race detector, at its whole size, which takes half an hour: before a release
	$(GO) test -vet=off -race -shuffle=on -p 2 -parallel 3 -timeout 40m ./...

.PHONY: $(TEST_PARTS) test-install-pages test-tools
# First, or the tests that build the program would compile the same packages beside go test. go run keeps the program in the build cache.
test-tools:
	-GOGC=400 CGO_ENABLED=0 $(GO) run -exec true ./cmd/leasehold
	GOGC=400 $(GOTESTSUM) --version

# Without cgo, as make verify and the program are built. Tests mostly wait, so more run at once than there are processors; make verify vets.
test-system: test-tools
	CGO_ENABLED=0 $(PART) -shuffle=on -parallel 5 -timeout 30m ./cmd/leasehold/systemtest
	$(PASSED)

test-install-pages: test-tools
	LEASEHOLD_WHOLE=1 CGO_ENABLED=0 $(PART) -parallel 4 -timeout 20m -run '^(TestInstallPage|TestDatabasePage|TestPackage|TestSecurityPage.*)$$' ./cmd/leasehold/systemtest
	$(PASSED)

test-others: test-tools
	all="$$($(GO) list ./...)" && CGO_ENABLED=0 $(PART) -shuffle=on -p 3 -parallel 4 -timeout 60m \
		$(LONGEST) $$(grep -E '$(MODELS)' <<<"$$all") $$(grep -vE '$(WATCHED)|/systemtest$$' <<<"$$all")
	$(PASSED)

# What many goroutines read while it changes. The long properties of MODELS use one goroutine: test-others runs them, many times faster.
test-race: test-tools
	all="$$($(GO) list ./...)" && $(RACE) ./protocol/bulk $$(grep -E '$(WATCHED)' <<<"$$all" | grep -vE '$(MODELS)')
	$(PASSED)

test-race-models: test-tools
	all="$$($(GO) list ./...)" && $(RACE) -short $$(grep -E '$(MODELS)' <<<"$$all")
	@rm $(RESULTS)/$@.json # test-others counts these tests, and runs those that -short skips
	$(PASSED)

# The web page, in Chromium. The library that drives it is large, and need not be fast.
test-browser: IN = $(BROWSER)
test-browser: test-tools
	CGO_ENABLED=0 $(PART) -gcflags='github.com/chromedp/...=-N -l -dwarf=false' -timeout 20m
	$(PASSED)

bench: build ## the benchmark, beside its references in the same run; it fails if a ratio got worse than the committed one
	./bin/leasehold bench --out bench/latest.json --baseline cmd/leasehold/internal/dev/bench/baseline.json

FAULT_PARTS := faults-kea-files faults-kea-pair faults-path-60s faults-path-15s faults-path-5s
faults: DEBIAN += buildah
faults: export LEASEHOLD_WHOLE = 1
faults: packages ## make test-all at its whole size; then what lasts too long for it: interrupted paths, two Keas cut apart, a million leases, what takes long to compile, random power cuts and other faults with real servers
	$(call parts,$(TEST_PARTS) $(FAULT_PARTS),faults-archive faults-night faults-maintenance,faults-long faults-elections faults-history)

.PHONY: faults-kea-files faults-kea-pair faults-long faults-elections faults-archive faults-maintenance faults-night faults-history
faults-path-%: test-tools
	LEASEHOLD_OUTAGE=$* CGO_ENABLED=0 $(PART) -timeout 10m -run '^TestInterruptedPath$$' ./protocol/bulk
	$(PASSED)

faults-kea-files: test-tools
	LEASEHOLD_ROUNDS=1 CGO_ENABLED=0 $(PART) -timeout 20m -run '^(TestSetOpenedWhileKeaRotates|TestEveryStepOfKeaBetweenAnyTwoOfTheFollower)$$' ./feed/kea/internal/leasefile
	$(PASSED)

faults-kea-pair: test-tools
	LEASEHOLD_OUTAGE=2m CGO_ENABLED=0 $(PART) -timeout 10m -run '^TestPairCutApart$$' ./feed/feedtest
	$(PASSED)

faults-long: test-tools
	GOGC=400 CGO_ENABLED=0 $(GO) build -modfile=internal/tools/grpcurl/go.mod -o .tools/ github.com/fullstorydev/grpcurl/cmd/grpcurl
	PATH="$(CURDIR)/.tools:$$PATH" LEASEHOLD_LONG=1 CGO_ENABLED=0 $(PART) -timeout 20m -run '^(TestIngestPageWorks|TestCoredhcpExample|TestCompose|TestPullAlone|TestDelay|TestRate|TestRejoinUnderLoad|TestNoFindingInARollingRestart|TestUnstableLeaderIsFoundAndLogged|TestSilentSourceIsFound|TestBenchTellsWhatNodesDid)$$' ./cmd/leasehold/systemtest ./feed/feedtest
	$(PASSED)

faults-elections: test-tools
	LEASEHOLD_LONG=1 CGO_ENABLED=0 $(PART) -timeout 40m -run '^(TestUDPWhileTheLeaderIsKilled|TestLeaderLinkDown|TestNoElectionUnderLoad|TestNoElectionByARejectedFollower|TestNoElectionByARejectedPort|TestNoElectionWithDelay|TestRoundTripTimes|TestKeepalivedMovesOnlyWhenItMust)$$/^200ms$$' ./cmd/leasehold/systemtest
	$(PASSED)

faults-archive: test-tools
	LEASEHOLD_LONG=1 CGO_ENABLED=0 $(PART) -timeout 25m -parallel 3 -run '^TestWhoHadItWithRealServers$$' ./cmd/leasehold/systemtest
	$(PASSED)

faults-maintenance: test-tools
	LEASEHOLD_LONG=1 CGO_ENABLED=0 $(PART) -timeout 20m -run '^TestMaintenanceOfAnUpgradedPair$$' ./cmd/leasehold/systemtest
	$(PASSED)

faults-night: FORMAT = standard-verbose
faults-night: test-tools
	LEASEHOLD_LONG=1 LEASEHOLD_SOAK=$(NIGHT) CGO_ENABLED=0 $(PART) -timeout 80m -run '^TestRandomNights$$' ./cmd/leasehold/systemtest
	$(PASSED)

# It prints a wrong answer when it happens, and goes on. Its priority is high, because agents that wait for a processor leave queries unanswered.
faults-history: FORMAT = standard-verbose
faults-history: test-tools
	LEASEHOLD_LONG=1 LEASEHOLD_SOAK=$(SOAK) CGO_ENABLED=0 $(PART) -exec 'nice -n -10' -timeout 80m -run '^TestRandomHistoryWithRealServers$$' ./cmd/leasehold/systemtest
	$(PASSED)

# One thread runs a bubble fastest.
SIMULATION   = GOMAXPROCS=1 GOGC=400 CGO_ENABLED=0 $(GO) test -vet=off -count=1 -v -timeout 0
simulate: ## the whole system on a fake clock, with new seeds for SIMULATE of real time; LEASEHOLD_SEED repeats one
	$(SIMULATION) -run '^TestNewSeeds$$' ./cmd/leasehold/simtest -simulate $(SIMULATE)

simulate-days: ## the scenarios of the simulation that last a day and more
	LEASEHOLD_LONG=1 $(SIMULATION) -run '^TestLongScenarios$$' ./cmd/leasehold/simtest

# No part of make test-all: Debian replaces these packages, so the result can change without a commit.
interop: DEBIAN += galera-4 wide-dhcpv6-relay dibbler-relay ppp pppoe dhcpcd-base wide-dhcpv6-client qemu-system-x86 busybox-static kmod
interop: export LEASEHOLD_MYSQL := $(or $(LEASEHOLD_MYSQL),$(MYSQL)/bin)
interop: packages $(if $(LEASEHOLD_MYSQL),,$(MYSQL)/bin/mysqld) ## the tests with real servers against each Kea in KEA, also with PostgreSQL, MariaDB, Galera and MySQL, and with four relay programs, PPPoE, QinQ and a VRF; needs root on Debian
	@[ "$$(id -u)" = 0 ] || { echo "make interop needs root, for network namespaces"; exit 1; }
	@set -e; for suite in $(KEA); do \
		bin=$$(internal/tools/kea/unpack $$suite .tools/kea/$$suite); echo "== Kea $$($$bin/kea-dhcp6 -v), of $$suite"; \
		PATH="$$bin:$$PATH" LEASEHOLD_INTEROP=1 CGO_ENABLED=0 $(GO) test -count=1 -p 1 -parallel 3 -timeout 30m ./feed/feedtest ./feed/kea/...; \
		PATH="$$bin:$$PATH" LEASEHOLD_WHOLE=1 CGO_ENABLED=0 $(GO) test -count=1 -timeout 10m -run '^TestDatabasePage$$' ./cmd/leasehold/systemtest; \
		PATH="$$bin:$$PATH" LEASEHOLD_INTEROP=1 CGO_ENABLED=0 $(GO) test -count=1 -parallel 5 -timeout 15m -run '^TestCuresOfAPair$$' ./cmd/leasehold/systemtest; done
	LEASEHOLD_INTEROP=1 CGO_ENABLED=0 $(GO) test -count=1 -parallel 2 -timeout 20m -run '^TestRoutesPage$$' -v ./cmd/leasehold/systemtest
	LEASEHOLD_INTEROP=1 CGO_ENABLED=0 $(GO) test -count=1 -timeout 30m -run '^TestAccessNetworks$$' -v ./cmd/leasehold/systemtest

# Debian has no MySQL. The tests run it as the user nobody, who must be able to read this folder.
$(MYSQL)/bin/mysqld:
	@command -v micromamba >/dev/null || { echo "make interop needs MySQL: install micromamba, which gets it from conda-forge, or set LEASEHOLD_MYSQL to the folder that has MySQL's mysqld"; exit 1; }
	micromamba create -y -q -p $(MYSQL) --override-channels -c conda-forge mysql-server

# No part of .ci/run: Debian does not have the servers of Kubernetes. internal/tools/kubernetes/lab says where to get them.
kubernetes: DEBIAN = buildah containerd runc containernetworking-plugins iproute2 iptables conntrack gcc libc6-dev openssl curl jq kea-dhcp4-server prometheus
kubernetes: packages ## deploy/kubernetes on a real Kubernetes whose machines are replaced; needs root on Debian
	LEASEHOLD_KUBERNETES=1 CGO_ENABLED=0 $(GO) test -vet=off -count=1 -timeout 60m -run '^TestKubernetes' -v ./cmd/leasehold/systemtest

fuzz: ## each fuzz target for FUZZTIME
	@set -e; grep -rlE '^func Fuzz' --include='*_test.go' . | while read -r f; do \
		for t in $$(grep -oE '^func Fuzz[A-Za-z0-9_]+' "$$f" | cut -c6-); do \
			echo "== $$(dirname $$f) $$t"; $(GO) test -run '^$$' -fuzz "^$$t$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 100x "$$(dirname $$f)"; done; done

# Without cgo, as the program is built: what both need is compiled once. With more memory, which saves a tenth of the time.
verify: export CGO_ENABLED = 0
verify: export GOGC = 400
verify: packages ## formatting, vet, lint, the shape of the tree, what was released, generated code and reference, go.mod
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { echo "not gofmt'd:"; gofmt -l $$(git ls-files '*.go'); exit 1; }
	$(GO) vet ./...
	$(GO) vet -C $(BROWSER)
	$(MAKE) lint
	$(GO) test -vet=off -count=1 ./internal/repotest
	LEASEHOLD_WHOLE=1 $(GO) test -vet=off -count=1 -timeout 20m -run '^(TestReleased.*|TestReferenceIsCurrent|TestNewerFilesAreNotDamaged|TestRollingUpgrade|TestGoingBack)$$' ./cmd/leasehold ./cmd/leasehold/internal/archive ./cluster ./cmd/leasehold/systemtest
	@$(MAKE) proto && git diff --exit-code -- proto || { echo "generated code is out of date: make proto"; exit 1; }
	$(GO) mod tidy -diff
	$(GO) mod verify

lint: ## staticcheck, every check of it
	$(GO) tool -modfile=internal/tools/staticcheck/go.mod staticcheck -checks 'all,-ST1003,-ST1005' ./...

proto: ## generate Go from the .proto files
	@mkdir -p .tools
	$(GO) build -modfile=internal/tools/protogen/go.mod -o .tools/ google.golang.org/protobuf/cmd/protoc-gen-go google.golang.org/grpc/cmd/protoc-gen-go-grpc
	PATH="$(CURDIR)/.tools:$$PATH" protoc -I proto --go_out=proto --go_opt=paths=source_relative --go-grpc_out=proto --go-grpc_opt=paths=source_relative $(PROTO:proto/%=%)

# Daemons among them are installed and not started: tests start their own, in namespaces.
packages: ## Debian packages that tests use: installed as root, else named
	@missing=""; for p in $(DEBIAN); do dpkg -s $$p >/dev/null 2>&1 || missing="$$missing $$p"; done; \
	if [ -z "$$missing" ]; then :; \
	elif [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		rule=/usr/sbin/policy-rc.d; [ -e $$rule ] && rule= || { printf '#!/bin/sh\nexit 101\n' >$$rule; chmod 755 $$rule; }; \
		apt-get update -q >/dev/null && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $$missing >/dev/null; \
		code=$$?; [ -z "$$rule" ] || rm -f $$rule; exit $$code; \
	else echo "tests that need$$missing (Debian packages, root) will be skipped"; fi

dist: ## dist/: .deb and .rpm packages of Leasehold, for amd64 and arm64
	rm -f dist/leasehold[-_]* # and nothing else: people may keep a cluster's files there
	deploy/package/build dist $(DIST)

image: ## the container image IMAGE, for ARCH (this machine's), by BUILDER (docker)
	deploy/container/build $(IMAGE) $(ARCH)

release: ## dist/ with all that a release has: packages, programs for Linux, macOS and FreeBSD, checksums, licences
	$(MAKE) dist DIST="$(DIST) $(PROGRAMS)"

tidy: ## go.mod and formatting
	$(GO) mod tidy
	gofmt -w $$(git ls-files '*.go')

clean: ## what was built
	rm -rf bin dist .tools bench
