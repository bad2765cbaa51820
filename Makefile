# make check runs everything that CI runs. The tests alone are `go test ./...`.

CACHE ?= $(or $(HOLDFAST_CACHE),$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/holdfast)
LINT_VERSION := v2.15.0
LINT := $(CACHE)/golangci-lint-$(LINT_VERSION)/golangci-lint
NFPM_VERSION := v2.45.2
NFPM := $(CACHE)/nfpm-$(NFPM_VERSION)/nfpm

# The packages in which goroutines share most; the race detector costs too much for all. `make race RACE=./...`
# looks at everything, whole servers too, which takes twenty minutes more.
RACE := ./node/server ./erasure/fanout ./object ./cluster/repair ./meta/wire ./internal/rpc/... ./exchange/importer ./exchange/replicator ./cluster/outbox

# A binary that needs nothing of the machine it runs on, and all parts of make check build the same one. The race detector
# is made with C.
export CGO_ENABLED := 0
race: export CGO_ENABLED := 1

# Less to do for CI: lint has vetted the tests already, and nobody opens these binaries in a debugger.
check: export GOFLAGS := $(shell go env GOFLAGS) -vet=off -ldflags=-w

# The program knows its version, and its commit by the Go toolchain. VERSION gives a build of your own another one.
VERSION ?=

.PHONY: build check test race fmt vet lint vulns console helm clients faults receivers bytes cluster sites rescue compose rolling generate power walk plants sim seeds faults-short faults-long dist dist-check dist-reproduce

build:
	go build -trimpath -ldflags "-s -w -X main.version=$(VERSION)" -o holdfast ./cmd/holdfast

# The tests come last, so that their summary is the last thing to read. lint does all that vet does. One part runs after the
# other, because some of them hold pauses and latencies against limits. The whole must stay under 45 minutes on two cores.
PARTS := fmt lint vulns console helm race dist-check clients faults receivers bytes cluster sites rescue rolling compose seeds test

check:
	@times=; for part in $(PARTS); do \
		began=$$(date +%s); $(MAKE) --no-print-directory $$part || exit; \
		times="$$times $$part $$(($$(date +%s) - began))"; \
	done; echo "seconds of each part:$$times"

test:
	go test ./...

race:
	go test -race -short $(RACE)

fmt:
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); \
	if [ -n "$$unformatted" ]; then echo "gofmt -w these:"; echo "$$unformatted"; exit 1; fi

vet:
	go vet ./...

lint: $(LINT)
	$(LINT) run --allow-serial-runners ./...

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

# Receivers of events, another site and another kind of store, which fail in turn. Ten rounds have every way of each.
receivers:
	go run ./scripts/faults receivers --rounds 5

# Bursts of many clients around each fault, and every byte compared.
bytes:
	go run ./scripts/faults bytes --for 40s

# Six nodes and a front in network namespaces, and the faults that show most in least time. One of each kind is in
# faults-short; all of them, in half an hour: `go run ./scripts/faults cluster`.
cluster:
	go run ./scripts/faults cluster --short --only damage,add

# Two clusters that replicate to each other: with their link cut, and upgraded one after the other from the last release.
sites:
	go run ./scripts/faults sites --cut-for 20s
	go run ./scripts/faults sites --upgrade --writers 2

# A cluster is killed, some of its drives are taken away, and its objects are rescued from the others.
rescue:
	go run ./scripts/faults rescue --rounds 4 --changes 60

# The same cluster on file systems of its own, whose power is cut: one node's, then everybody's at once.
power:
	go run ./scripts/faults cluster --short --disks

# From the last release to this version, node by node under load, with half of the way back in between.
rolling:
	go run ./scripts/faults upgrade --short

# The power goes before each step of an operation; this is a sample of the points.
walk:
	go run ./scripts/faults walk --short

# Bugs planted one after the other; each must be found by its test. Five minutes.
plants:
	go run ./scripts/faults plants

# Everything that breaks something, in its short form, and a quarter of the planted bugs, every hour another one. Eleven
# minutes. go run ./scripts/faults --list says what each proves.
faults-short: faults receivers bytes walk power sites rescue
	go run ./scripts/faults plants --few
	go run ./scripts/faults cluster --short
	go run ./scripts/faults worst --nodes 4 --changes 30

# Whole clusters in one process, with a clock of their own and faults from a seed: make sim SEEDS=1000 SEED0=1. With -bench, buffers are those
# of a release: a fifth more seeds in the same time. The others are for go test ./internal/sim.
sim:
	go test ./internal/sim -bench '^$$' -timeout 0 -seeds $(or $(SEEDS),100) -seed0 $(or $(SEED0),$(shell date +%s))

# The seeds that each change must pass; go test runs the ten before them.
seeds:
	$(MAKE) --no-print-directory sim SEEDS=200 SEED0=11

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
