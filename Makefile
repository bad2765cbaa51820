# There are three tiers of tests: `go test ./...`, `make check` (CI) and `make check-long`. See CONTRIBUTING.md.

CACHE ?= $(or $(HOLDFAST_CACHE),$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/holdfast)
LINT_VERSION := v2.15.0
LINT := $(CACHE)/golangci-lint-$(LINT_VERSION)/golangci-lint
NFPM_VERSION := v2.45.2
NFPM := $(CACHE)/nfpm-$(NFPM_VERSION)/nfpm

# The packages in which goroutines share most; the race detector costs too much for all. `make race RACE=./...`
# looks at everything, whole servers too, which takes twenty minutes more.
RACE := ./node/server ./erasure/fanout ./object ./cluster/repair ./meta/wire ./internal/rpc/... ./exchange/importer ./exchange/replicator ./cluster/outbox

# The packages in scripts, which ./... omits (see go.mod), except those with a module of their own.
SCRIPTS = $(filter-out ./scripts/helm/ ./scripts/clients/signin/ ./scripts/faults/testdata/%,$(addprefix ./,$(sort $(dir $(shell git ls-files 'scripts/*.go')))))

# Binaries that are shipped or run in containers are static. Everything else uses Go's default, and
# so shares the build cache with a plain `go test`.
build helm compose dist dist-check dist-reproduce: export CGO_ENABLED := 0
race: export CGO_ENABLED := 1

# lint already runs vet, and test binaries need no debug information.
check check-long: export GOFLAGS := $(shell go env GOFLAGS) -vet=off -ldflags=-w

# The program knows its version, and its commit by the Go toolchain. VERSION gives a build of your own another one.
VERSION ?=

.PHONY: build check check-long test integration limits race fmt vet lint vulns console helm clients faults receivers bytes cluster cluster-all sites rescue compose rolling generate power refill walk worst plants sim seeds seeds-long faults-short faults-long dist dist-check dist-reproduce

build:
	go build -trimpath -ldflags "-s -w -X main.version=$(VERSION)" -o holdfast ./cmd/holdfast

# No part of check may fail because the machine is slow. check-long enforces limits on latency,
# memory and wake-ups, so it needs an idle machine. To run some parts only: make check PARTS="lint race"
check: PARTS := fmt lint vulns console test integration race seeds clients faults receivers bytes walk worst cluster sites rescue rolling
check-long: PARTS := limits faults sites rolling cluster-all power refill seeds-long plants helm dist-check compose
check-long: export TEST_LIMITS := 1

# These parts spend much of their time waiting, so check runs JOBS of them concurrently, longest
# first, after the others. Each prints its output when it ends.
JOBS := 3
check: CONCURRENT := clients sites rolling faults worst cluster bytes walk receivers rescue

check check-long:
	@$(call run-parts,$(filter-out $(CONCURRENT),$(PARTS)),-j1)
	@$(call run-parts,$(filter $(PARTS),$(CONCURRENT)),-j$(JOBS) --output-sync=recurse)

run-parts = $(if $(1),echo "running: $(1)"; $(MAKE) --no-print-directory $(2) $(addprefix timed-,$(1)))

timed-%:
	@start=$$(date +%s); $(MAKE) $* && echo "$* passed in $$(($$(date +%s) - start)) s"

test:
	go test ./...

# Many of these tests wait for timeouts and elections, so more of them run in parallel than a small
# machine has cores.
integration:
	go test -tags integration -parallel 4 -timeout 30m ./... $(SCRIPTS)

# The tests that call slowtest.EnforceLimits, one at a time.
LIMIT_GREP = git grep -F -e slowtest.EnforceLimits
limits:
	TEST_LIMITS=1 go test -tags integration -count 1 -p 1 -parallel 1 \
		-run "^($$($(LIMIT_GREP) -hp -- '*_test.go' | sed -n 's/^func \(Test[^(]*\).*/\1/p' | paste -sd '|'))\$$" \
		$(addprefix ./,$(sort $(dir $(shell $(LIMIT_GREP) -l -- '*_test.go'))))

race:
	go test -race -short -tags integration -parallel 4 $(RACE)

fmt:
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); \
	if [ -n "$$unformatted" ]; then echo "gofmt -w these:"; echo "$$unformatted"; exit 1; fi

vet:
	go vet -tags integration ./... $(SCRIPTS)

lint: $(LINT)
	$(LINT) run --allow-serial-runners ./... $(SCRIPTS)

# Known vulnerabilities, if their database can be reached.
vulns:
	scripts/vulns $(CACHE)

# The types in the web console's JavaScript, and its translations: a second, once the compiler is installed.
console:
	scripts/console/check $(CACHE)

# Built from source once a version; without optimisations, which take longer than they save: about a minute on two cores.
$(LINT):
	GOBIN=$(dir $(LINT)) go install -gcflags 'all=-N -l' github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)

# The Helm chart: lint, the types of Kubernetes, and its pods in network namespaces. The versions of Helm and Kubernetes are in
# scripts/helm/go.mod. They are compiled without optimisations, as the linter.
helm:
	go -C scripts/helm test -count 1 -gcflags 'all=-N -l' .

# Real S3 clients against a fresh server; add MC=/path/to/mc for that one.
clients:
	scripts/clients/run

# A server broken on purpose, in short form; `go run ./scripts/faults kill --rounds 50` is the long one.
faults:
	go run ./scripts/faults kill --rounds 3
	go run ./scripts/faults drives --rounds 1
	go run ./scripts/faults gone --rounds 1
	go run ./scripts/faults flip --rounds 1
	go run ./scripts/faults events --rounds 2

# Receivers of events, another site and another kind of store, which fail in turn. Ten rounds have every way of each.
receivers:
	go run ./scripts/faults receivers --rounds 5

# Bursts of many clients around each fault, and every byte compared.
bytes:
	go run ./scripts/faults bytes --for 40s

# Six nodes and a front in network namespaces, and the faults that show most in least time. cluster-all has one of
# each kind; all of them, in half an hour: `go run ./scripts/faults cluster`.
cluster:
	go run ./scripts/faults cluster --short --only damage,add

cluster-all:
	go run ./scripts/faults cluster --short

# Two clusters that replicate to each other: their link is cut, they are upgraded from the last release, and one is lost.
sites:
	go run ./scripts/faults sites --cut-for 20s
	go run ./scripts/faults sites --upgrade --writers 2
	go run ./scripts/faults lost --rounds 1 --writers 2

# A cluster is killed, some of its drives are taken away, and its objects are rescued from the others.
rescue:
	go run ./scripts/faults rescue --rounds 4 --changes 60

# The same cluster on file systems of its own, whose power is cut: one node's, then everybody's at once.
power:
	go run ./scripts/faults cluster --short --disks

# A cluster on small ext4 and btrfs file systems is filled and emptied three times.
refill:
	go run ./scripts/faults refill

worst:
	go run ./scripts/faults worst --nodes 4 --changes 30

# From the last release to this version, node by node under load, with half of the way back in between.
rolling:
	go run ./scripts/faults upgrade --short

# The power goes before each step of an operation; this is a sample of the points.
walk:
	go run ./scripts/faults walk --short

# Bugs planted one after the other; each must be found by its test. Five minutes.
plants:
	go run ./scripts/faults plants

# Everything that breaks something, in its short form, and a quarter of the planted bugs, every hour another one.
# go run ./scripts/faults --list says what each proves.
faults-short: faults receivers bytes walk worst cluster-all power refill sites rescue
	go run ./scripts/faults plants --few

# Whole clusters in one process, with a clock of their own and faults from a seed: make sim SEEDS=1000 SEED0=1. With -bench, buffers are those
# of a release: a fifth more seeds in the same time. make integration uses the poisoning ones.
sim:
	go test -tags integration ./internal/sim -run TestClusterSurvives -bench '^$$' -timeout 0 -seeds $(or $(SEEDS),100) -seed0 $(or $(SEED0),$(shell date +%s))

# The seeds that each change must pass. make integration runs seeds 1 to 10.
seeds:
	$(MAKE) --no-print-directory sim SEEDS=20 SEED0=11

seeds-long:
	$(MAKE) --no-print-directory sim SEEDS=180 SEED0=31

# The long forms, with other seeds each time, for as long as you like: make faults-long HOURS=8
faults-long:
	scripts/faults/long $(or $(HOURS),1)

# Five containers by docker-compose; scripts/compose/run without --short also runs a real S3 client.
compose:
	scripts/able docker scripts/compose/run --short

# Archives, packages, bills of materials and checksums, into ./dist. For one platform alone: make dist ONLY=linux/amd64
dist: $(NFPM)
	go run ./scripts/dist --nfpm $(NFPM) $(if $(ONLY),--only $(ONLY))

# Installs the package in a view of this machine, and uses it. Under a minute with a warm build cache.
dist-check: $(NFPM)
	NFPM=$(NFPM) scripts/able packages scripts/dist/check

# Two builds in two directories give the same bytes.
dist-reproduce: $(NFPM)
	NFPM=$(NFPM) scripts/dist/reproduce

# Built from source once a version, as the linter.
$(NFPM):
	GOFLAGS= GOBIN=$(dir $(NFPM)) go install -gcflags 'all=-N -l' github.com/goreleaser/nfpm/v2/cmd/nfpm@$(NFPM_VERSION)

generate:
	go generate ./...
