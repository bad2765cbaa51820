package repolint

import (
	"slices"
	"strings"
	"testing"
)

// layers lists the repository's directories from the top layer down. A package may import only
// packages from lower layers or from its own entry. The longest matching entry applies.
func layers() [][]string {
	return [][]string{
		{"scripts"},
		{"cmd/holdfast"},
		{"cli/clustercmd"},
		{"cli/bucketcmd", "cli/diagnosticcmd", "cli/exchangecmd", "cli/identitycmd", "cli/keycmd", "cli/kubecmd", "cli/offlinecmd", "cli/servercmd"},
		{"cli/session"},
		{"cli/local", "cli/miniomode"},
		{"cli/cmdline", "cli/display"},
		{"server"},
		{"internal/sim"},
		{"api/console"},
		{"api/s3", "api/admin", "api/iam", "api/minioadmin"},
		{"api/s3/authz", "api/s3/s3xml"},
		{"api/s3/checksums"},
		{"api/accesslog", "api/auditing", "api/intake", "api/permissions"},
		{"exchange/importer", "exchange/restore", "exchange/bootstrap", "exchange/targets", "rescue"},
		{"exchange/replicator"},
		{"exchange/client", "exchange/miniodisk"},
		{"identity/access"},
		{"identity/miniopolicy"},
		{"identity/sigv4", "identity/policy", "identity/oidc", "identity/ldap"},
		{"object"},
		{"object/ciphertext"},
		{"cluster/operations", "cluster/broadcast", "cluster/revive"},
		{"cluster/reopen", "cluster/repair", "cluster/rebalance", "cluster/replicaplan", "cluster/lifecycle", "cluster/growth", "cluster/datacount", "cluster/metabackup", "cluster/layout", "cluster/membership"},
		{"cluster/shardmove", "cluster/outbox"},
		{"cluster/jobs", "cluster/planner"},
		{"cluster"},
		{"cluster/placement", "cluster/gossip", "cluster/formation", "cluster/keyring"},
		{"meta/client"},
		{"meta/wire", "meta/store"},
		{"meta/replica"},
		{"meta/raftlog"},
		{"meta/raftstate"},
		{"meta/raftgroup"},
		{"meta/history", "meta/slowness"},
		{"meta/fsm", "meta/backup"},
		{"meta", "erasure/fanout"},
		{"seal/kms/vault"},
		{"seal/kms"},
		{"erasure", "seal"},
		{"node/client", "node/server"},
		{"node/drive", "node/messages"},
		{"node"},
		{"node/sketch"},
		{"bucket"},
		{"internal/rpc"},
		{"proto", "internal/telemetry", "internal/listen", "internal/pki", "internal/roster", "internal/secret", "internal/repolint"},
		{"internal"},
	}
}

// layerOf returns a directory's layer (0 is the top) and its matching entry.
func layerOf(dir string) (layer int, entry string) {
	layer = -1
	for i, l := range layers() {
		for _, e := range l {
			if isUnder(dir, e) && len(e) > len(entry) {
				layer, entry = i, e
			}
		}
	}
	return layer, entry
}

// testOnlyPackages lists the packages that only tests may import.
func testOnlyPackages() []string {
	return []string{"internal/testsupport/browsertest", "internal/testsupport/clitest", "internal/testsupport/slowtest", "internal/sim", "internal/repolint", "internal/testsupport/rpctest", "internal/testsupport/nodetest", "internal/testsupport/servertest", "internal/testsupport/oidctest", "internal/testsupport/ldaptest", "internal/testsupport/sigv4test"}
}

func TestPackagesImportOnlyLayersBelow(t *testing.T) {
	arrows := 0
	for _, s := range sourceFiles(t) {
		layer, entry := layerOf(s.dir)
		if layer < 0 {
			t.Errorf("%s: directory %s is in no layer; add it to layers()", s.path, s.dir)
			continue
		}
		for _, imported := range s.imports() {
			arrows++
			to, toEntry := layerOf(imported)
			switch {
			case !s.test && slices.ContainsFunc(testOnlyPackages(), func(d string) bool { return isUnder(imported, d) }):
				t.Errorf("%s imports %s, which is for tests", s.path, imported)
			case s.test:
				// Tests may import from any layer.
			case entry == toEntry, to > layer:
			default:
				t.Errorf("%s imports %s, which is not in a lower layer", s.path, imported)
			}
		}
	}
	if arrows == 0 {
		t.Error("no import between packages of this module was found")
	}
}

// importBan lists packages that part of this module must not import, and the reason.
type importBan struct {
	in     []string // directories
	except []string // exempt subdirectories
	pkgs   []string // import paths; a trailing slash matches all subpackages
	why    string
}

func importBans() []importBan {
	clockless := []string{"os", "net", "net/", "math/rand", "math/rand/v2"}
	shards := []string{"holdfast/erasure", "holdfast/erasure/", "holdfast/node", "holdfast/node/"}
	records := []string{"holdfast/meta/client", "holdfast/meta/fsm", "holdfast/meta/replica", "holdfast/meta/wire"}
	return []importBan{
		{in: []string{"meta/fsm"}, pkgs: append(clockless, "crypto/rand", "log/slog"), why: "fsm must be deterministic, so that all replicas reach the same state"},
		{in: []string{"bucket"}, pkgs: []string{"os", "net", "net/http", "math/rand", "math/rand/v2", "crypto/rand", "log/slog"}, why: "bucket settings do no I/O and receive the time as an argument"},
		{in: []string{"cluster/placement"}, pkgs: append(clockless, "crypto/rand", "log/slog"), why: "placement is a pure function"},
		{in: []string{"seal"}, except: []string{"seal/kms/vault"}, pkgs: append(clockless, "crypto/rand"), why: "seal does no I/O and receives randomness as an argument"},
		{in: []string{"seal/kms/vault"}, pkgs: []string{"crypto/rand", "math/rand", "math/rand/v2"}, why: "the Vault client receives randomness and the clock as arguments"},
		{in: []string{"seal"}, pkgs: append(shards, "holdfast/proto/metapb"), why: "seal must not depend on shards or metadata"},
		{in: []string{"erasure"}, except: []string{"erasure/fanout"}, pkgs: append(clockless, "crypto/rand", "log/slog"), why: "erasure coding is pure computation"},
		{in: []string{"erasure"}, pkgs: []string{"holdfast/meta", "holdfast/seal"}, why: "erasure must not depend on metadata or encryption"},
		{in: []string{"meta", "cluster"}, pkgs: []string{"holdfast/seal"}, why: "only code that has the client's key may decrypt"},
		{in: []string{"identity/sigv4", "identity/policy"}, pkgs: []string{"os", "crypto/rand", "math/rand", "math/rand/v2"}, why: "these packages are pure and receive the clock as an argument"},
		{in: []string{"identity/policy"}, pkgs: []string{"net", "net/http", "log/slog", "holdfast/object", "holdfast/object/"}, why: "policy evaluation works on plain values and does no I/O"},
		{in: []string{"identity"}, pkgs: append(append(shards, records...), "holdfast/object", "holdfast/cluster"), why: "identity must not depend on objects, and reaches the system group through an interface"},
		{in: []string{"exchange"}, pkgs: append(shards, records...), why: "exchange works with objects, and reaches the system group through an interface"},
		{in: []string{"api"}, pkgs: append(append(shards, records...), "holdfast/cluster", "holdfast/cluster/repair", "holdfast/cluster/rebalance", "holdfast/cluster/formation"),
			why: "the APIs must go through object and cluster/operations"},
		{in: []string{"server"}, pkgs: []string{"github.com/spf13/"}, why: "flags are read in the packages under cli"},
		{in: []string{"object", "cluster", "meta", "erasure", "seal", "node", "proto", "internal"},
			except: []string{"internal/telemetry", "internal/listen", "internal/pki", "internal/sim", "seal/kms/vault"},
			pkgs:   []string{"net/http"}, why: "only api, identity and exchange may use HTTP"},
		{in: []string{"node"}, pkgs: []string{"holdfast/proto/metapb"}, why: "the shard layer must not depend on buckets or keys"},
	}
}

func TestPurePackagesStayPure(t *testing.T) {
	for _, s := range sourceFiles(t) {
		for _, b := range importBans() {
			in := func(d string) bool { return isUnder(s.dir, d) }
			if s.test || !slices.ContainsFunc(b.in, in) || slices.ContainsFunc(b.except, in) {
				continue
			}
			for _, i := range s.file.Imports {
				p := strings.Trim(i.Path.Value, `"`)
				if slices.ContainsFunc(b.pkgs, func(x string) bool { return p == x || strings.HasSuffix(x, "/") && strings.HasPrefix(p, x) }) {
					t.Errorf("%s imports %s: %s", s.path, p, b.why)
				}
			}
		}
	}
}
