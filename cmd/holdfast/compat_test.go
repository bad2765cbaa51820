package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/api/admin"
	"holdfast/bucket/customerkey"
	"holdfast/cli/bucketcmd"
	"holdfast/cli/clustercmd"
	"holdfast/cli/cmdline"
	"holdfast/cli/diagnosticcmd"
	"holdfast/cli/keycmd"
	"holdfast/cli/local"
	"holdfast/cli/servercmd"
	"holdfast/cluster/diagnostics"
	"holdfast/cluster/operations"
	"holdfast/cluster/revive"
	"holdfast/erasure"
	"holdfast/exchange/importer"
	"holdfast/exchange/replicator"
	"holdfast/exchange/restore"
	"holdfast/exchange/targets"
	"holdfast/identity/access"
	"holdfast/internal/audit"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/rescue"
	"holdfast/server"
)

var recordRelease = flag.String("release", "", "record the current interfaces as those of the given release")

// checkReleasedInterfaces checks that lines contains every entry of the named interface list of
// every release. An entry may be removed from a release's list only if it recorded incorrect
// behavior.
func checkReleasedInterfaces(t *testing.T, name string, lines []string) {
	t.Helper()
	if *recordRelease != "" {
		dir := filepath.Join("testdata/released", *recordRelease)
		slices.Sort(lines)
		text := strings.Join(slices.Compact(lines), "\n") + "\n"
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name+".txt"), []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob(filepath.Join("testdata/released/*", name+".txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no release has a list of %s, %v", name, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil || len(text) == 0 {
			t.Fatalf("%s: %d bytes, %v", file, len(text), err)
		}
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); !slices.Contains(lines, line) {
				t.Errorf("%s: released interface was removed or changed: %s", file, line)
			}
		}
	}
}

// walkCommands calls fn for c and all its subcommands, recursively.
func walkCommands(c *cobra.Command, fn func(*cobra.Command)) {
	fn(c)
	for _, sub := range c.Commands() {
		walkCommands(sub, fn)
	}
}

// TestReleasedFlagsAreUnchanged checks that every released command and flag still exists, with the
// same type and default.
func TestReleasedFlagsAreUnchanged(t *testing.T) {
	var lines []string
	walkCommands(newRootCmd(), func(c *cobra.Command) {
		lines = append(lines, c.CommandPath())
		addFlag := func(f *pflag.Flag) {
			lines = append(lines, fmt.Sprintf("%s --%s %s, default %q", c.CommandPath(), f.Name, f.Value.Type(), f.Value.String()))
		}
		c.LocalNonPersistentFlags().VisitAll(addFlag)
		c.PersistentFlags().VisitAll(addFlag)
	})
	checkReleasedInterfaces(t, "flags", lines)
}

// TestReleasedSettingsAreUnchanged checks that every released setting can still be set through its
// environment variable and the configuration file.
func TestReleasedSettingsAreUnchanged(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	var lines []string
	for name, flags := range map[string]func() *pflag.FlagSet{
		"server": func() *pflag.FlagSet { return servercmd.NewServerCmd("").Flags() }, "dev": func() *pflag.FlagSet { return servercmd.NewDevCmd("").Flags() },
		"admin": func() *pflag.FlagSet { return newAdminCmd().PersistentFlags() },
	} {
		flags().VisitAll(func(f *pflag.Flag) {
			value := map[string]string{"bool": "true", "duration": "3h", "int": "3"}[f.Value.Type()]
			if value == "" {
				value = "127.0.0.1:1"
			}
			given := flags()
			if err := given.Set(f.Name, value); err != nil {
				t.Fatal(err)
			}
			want := given.Lookup(f.Name).Value.String()
			variable := "HOLDFAST_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
			t.Setenv(variable, value)
			set := flags()
			if err := cmdline.ApplyEnv(set); err == nil && set.Lookup(f.Name).Value.String() == want {
				lines = append(lines, fmt.Sprintf("%s reads %s (%s)", name, variable, f.Value.Type()))
			}
			os.Unsetenv(variable) // t.Setenv restores the original value at the end
			if err := os.WriteFile(file, []byte(f.Name+": "+value+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			set = flags()
			if err := servercmd.ApplyConfigFile(set, file); name != "admin" && err == nil && set.Lookup(f.Name).Value.String() == want {
				lines = append(lines, fmt.Sprintf("%s --config reads %s (%s)", name, f.Name, f.Value.Type()))
			}
		})
	}
	t.Setenv("HOLDFAST_ROOT_USER", "somebody")
	t.Setenv("HOLDFAST_ROOT_PASSWORD", "some-password")
	if root, err := local.LoadRootCredentials(""); err == nil && root.User == "somebody" && root.Password() == "some-password" {
		lines = append(lines, "server reads HOLDFAST_ROOT_USER", "server reads HOLDFAST_ROOT_PASSWORD")
	}
	_, text, _ := runHoldfast(t, "secret", "new")
	t.Setenv("HOLDFAST_CLUSTER_SECRET", text)
	if _, err := local.LoadClusterSecret(""); err == nil {
		lines = append(lines, "server reads HOLDFAST_CLUSTER_SECRET")
	}
	checkReleasedInterfaces(t, "settings", lines)
}

// expandPlaceholders replaces each {name} in text with seen[name].
func expandPlaceholders(text string, seen map[string]string) string {
	return regexp.MustCompile(`{(\w+)}`).ReplaceAllStringFunc(text, func(name string) string { return seen[name[1:len(name)-1]] })
}

// adminRequests exercises the whole admin API, one request per line, with an optional body after
// the target. In this order all requests succeed, except for those marked "!", which are expected
// to be rejected. {name} is a field of an earlier response or a value from startExternalServices.
const adminRequests = `GET status
GET upgrade
POST upgrade/finish
GET accounts
POST accounts/create?name=lab&email=lab@example.org&id=123456789012
POST accounts/key?name=lab
POST accounts/set?name=lab&email=&disabled=true
POST accounts/delete?name=lab
POST accounts/export?to={exportkey}
GET buckets?prefix=b&after=a
POST buckets/quota?name=bucket&bytes=1000000
GET buckets/usage?name=bucket
GET buckets/access?name=bucket
GET usage?prefix=history&after=&users=true
GET usage/days
GET policy/simulate?account=&user=root&action=s3:GetObject&resource=bucket/k&context=
GET permissions
GET audit?bucket=history&key=key&whole=true&user=root&operation=PutObject&since=&until=&changes=true&limit=1&status=&request_id=
GET lost?bucket=history&after=
POST lost/give-up?bucket=history&cluster={cluster}
GET metadata
POST metadata/backup
POST backup/hold/begin?id=a&expires=1h
!POST backup/hold/confirm?id=b
!GET backup/hold?id=a
!POST backup/hold/restore?id=a
POST backup/hold/end?id=a
POST metadata/acknowledge?code=none
POST metadata/erase?drive={drive}&code=none
!GET ldap/check?user=ann
!POST metadata/revive?code=wrong
!POST drives/lose?drive={drive}&cluster={cluster}
!POST nodes/lose?node=here&cluster={cluster}
POST master-keys/create?name=k
POST master-keys/rotate?name=k
POST master-keys/disable?name=k
POST master-keys/enable?name=k
GET master-keys
GET drives/add?node=here&path={added}
GET drives/drain?drive={drive}
!GET nodes/drain?node=here
POST drives/drain?drive={drive}
POST drives/undrain?drive={drive}
!POST nodes/drain?node=here
!POST nodes/remove?node=here
POST nodes/undrain?node=here
GET scheme/set?scheme=2%2B2
POST scheme/set?scheme=2%2B1&allow_weaker=true
POST scheme/width?width=by-size
POST rebalance/pause
POST rebalance/resume
POST rebalance/kick
POST rebalance/rate?bytes_per_second=1000000
POST repair/rate?bytes_per_second=0
POST repair/after?seconds=1000
POST scrub/rate?bytes_per_second=0
POST scrub/pause
POST scrub/resume
POST scrub?deep=false
!GET trace?slower_than=never
GET trace/recent?errors=true&bucket=unused
GET bundle
!POST speedtest?run=r&step=cpu&milliseconds=0&size=0&concurrency=0
POST drives/add?node=here&path={added}
POST drives/remove?drive={id}&force=true
GET activity
GET secret
POST secret/rotate {secret}
!POST secret/finish?force=false&end_sessions=false
POST secret/cancel?force=true
POST oidc/test {token}
POST targets/add?target=hook&kind=webhook&format=aws&topic=&exchange=&batch=1&core=false&region=&allow_http=false&replicate_sse_c=false {hook}
POST targets/test?target=hook
POST targets/allow?target=hook&account=root&buckets=
!POST targets/deny?target=hook&account=root
GET targets
GET replication
GET replication/versions?bucket=bucket&after=a
POST replication/sources/add?source=home&buckets=bucket&lift_locks=true
GET replication/sources
POST replication/sources/remove?source=home
POST targets/remove?target=hook&force=true
POST imports/sources/add?source=old&url={store}&region=us-east-1 {keys}
GET imports/sources
GET imports/plan?source=old&buckets=photos
GET imports/plan/behavior?source=old
GET imports/plan/users?source=old&root=%2F
!POST imports/users?source=old&root=%2F
POST imports/start?source=old&buckets=photos&parallel=1&bytes_per_second=1000000
POST imports/stop?source=old
GET imports?source=old
POST imports/start?source=old
POST imports/verify?source=old
POST imports/skip?source=old&buckets=videos
!POST imports/skip?source=old&buckets=photos
POST imports/switch?source=old&force=true&compare=false
POST imports/finish?source=old&abandon=true`

// adminCommands exercises the "holdfast admin" commands, in the same format as adminRequests.
const adminCommands = `account create shop --email shop@example.org
account list
account email shop new@example.org
account disable shop
account enable shop
account new-key shop
account delete shop
bucket list
bucket quota bucket 1GiB
bucket usage bucket
bucket restore history --to 0s
usage --prefix history
usage --by-account
usage --by-user
audit search --bucket history --operation PutObject
lost
revive
metadata backup
backup begin nightly
backup end nightly
!backup revert nightly
jobs
!ldap check ann
drive list
node list
user create ann
user list
key create ann
key list ann
user disable ann
user enable ann
user show ann
key disable ann {AccessKeyId}
key enable ann {AccessKeyId}
key delete ann {AccessKeyId}
group create team
group add team ann
group show team
group list
group remove team ann
policy create reading {policy}
policy list
policy attach reading --user ann
policy show reading
policy simulate --user ann --action s3:GetObject --resource bucket/k
policy detach reading --user ann
policy delete reading
group delete team
user delete ann
master-key create m
master-key rotate m
master-key disable m
master-key enable m
master-key list
drive drain {drive}
drive undrain {drive}
!node drain here
!node remove here
node undrain here
scheme set 2+1
scheme status
scheme width by-size
rebalance pause
rebalance resume
rebalance rate 1MiB
rebalance status
repair rate default
repair after 1h
repair status
scrub rate default
scrub pause
scrub resume
trace --since 1m --bucket unused
bundle --cpu-profile 0 --file {added}.zip
speedtest --duration 100ms --size 16KiB --concurrency 1
scrub start
scrub status
!upgrade status
upgrade finish
drive add {added}2
drive remove {id} --force
status
target add hook --kind webhook --url {receiver}
target test hook
target allow hook root
!target deny hook root
target status hook
target remove hook
replication source add home --buckets bucket
replication source list
replication source remove home
replication target add dr --url {store} --target-credentials {sourcefile} --target-ca {storeca}
replication target test dr
replication target allow dr root photos
!replication target deny dr root
replication status
replication target remove dr
role create backup {trust}
role list
role show backup
role delete backup --force
!oidc test {tokenfile}
oidc create {issuer}2 holdfast
oidc list
oidc delete {Arn}
secret rotate {secretfile}
!secret finish
!secret status
secret cancel
import source add old --url {store} --credentials-file {keysfile} --ca {storeca}
import source list
import plan old photos
!import users old --root /
import start old photos
import stop old
import skip old videos
import status old
import start old
import switch old
import verify old
import finish old
target add hook --kind webhook --url http://127.0.0.1:1/
target list`

// isMeasured reports whether line describes an element of a list of measurements. Their presence
// depends on timing, so they are recorded from their types instead.
func isMeasured(line string) bool {
	return strings.Contains(line, "[]") && (strings.HasPrefix(line, "GET activity ") || strings.HasPrefix(line, "speedtest ") || strings.HasPrefix(line, "jobs "))
}

// TestReleasedAdminResponsesAreUnchanged checks that the admin API, the JSON output of the admin
// commands and the metrics of a running server still have every released field.
func TestReleasedAdminResponsesAreUnchanged(t *testing.T) {
	slowtest.Integration(t)
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 1})
	f.Config.Network = server.Network{Expect: 1, Peer: f.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1", Name: "here", Zone: "z", ReadCache: 64 << 20}
	f.Config.Audit.Dir = t.TempDir()
	r := f.Start(t)
	for _, put := range [][2]string{
		{"/bucket", ""}, {"/history", ""},
		{"/history?versioning=", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"},
		{"/history/key", "content"},
	} {
		if code, text := r.SendRequest(t, servertest.Root, "s3", "PUT", put[0], put[1]); code != http.StatusOK {
			t.Fatalf("PUT %s: %d %s", put[0], code, text)
		}
	}
	// Bucket metrics are computed shortly after a start, and then only every ten minutes.
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}
	r = f.Start(t)
	servertest.Eventually(t, "bucket metrics", func() bool {
		return slices.Contains(listMetrics(t, r), "holdfast_bucket_objects gauge")
	})
	setAdminEnv(t, r)
	given := startExternalServices(t, r)
	given["added"] = filepath.Join(f.Dir, "added")
	var status operations.Status
	if _, text := r.SendRequest(t, servertest.Root, "s3", "GET", admin.Prefix+"status", ""); json.Unmarshal([]byte(text), &status) != nil || len(status.Drives) == 0 {
		t.Fatal(text)
	}
	given["drive"], given["cluster"] = status.Drives[0].ID, status.Cluster
	seen := maps.Clone(given)

	var lines []string
	calls := map[string]bool{}
	for request := range strings.SplitSeq(adminRequests, "\n") {
		request, refused := strings.CutPrefix(request, "!")
		maps.Copy(seen, given)
		method, target, _ := strings.Cut(expandPlaceholders(request, seen), " ")
		target, body, _ := strings.Cut(target, " ")
		code, text := r.SendRequest(t, servertest.Root, "s3", method, admin.Prefix+target, body)
		var answer any
		if err := json.Unmarshal([]byte(text), &answer); err != nil || (code/100 != 2) != refused {
			t.Errorf("%s: %d %s", request, code, text)
			continue
		}
		call := regexp.MustCompile(`^\w+ [^? ]+`).FindString(request)
		calls[call] = true
		lines = append(append(lines, call), describeJSON(call+" answers", answer, seen)...)
	}
	lines = slices.DeleteFunc(lines, isMeasured)
	lines = append(lines, probeQueryParams(t, r, slices.Sorted(maps.Keys(calls)))...)
	for name, v := range map[string]any{ // also covers fields that are omitted when empty
		"status": operations.Status{}, "change": operations.Change{}, "settings": operations.Settings{}, "scrub": operations.StartResult{}, "upgrade": operations.Upgrade{},
		"activity": operations.Activity{}, "secret status": operations.SecretStatus{}, "token test": admin.TokenTest{}, "target": targets.Status{}, "replication": replicator.Scan{},
		"import source": importer.Source{}, "import plan": importer.PlannedBucket{}, "import job": importer.Job{}, "import": importer.Status{}, "imported users": importer.ImportedUsers{},
		"account": admin.Account{}, "buckets": admin.BucketPage{}, "usage": admin.BucketUsage{}, "master key": admin.MasterKey{}, "drain --wait": clustercmd.DrainProgress{},
		"audit page": operations.AuditPage{}, "audit line": audit.Entry{}, "audit verify": audit.Report{},
		"usage page": admin.UsagePage{}, "usage days": admin.UsageDays{}, "usage growth": bucketcmd.UsageGrowth{},
		"usage row": bucketcmd.UsageRow{}, "user usage row": bucketcmd.UserUsageRow{}, "replication sources": admin.SourceList{},
		"lost": admin.LostPage{}, "revive": revive.LossReport{}, "restore": restore.Report{},
		"rescue": rescue.Report{}, "rescue entry": rescue.Entry{},
		"scheme plan": operations.SchemePlan{}, "trace event": operations.TraceEvent{}, "recent requests": operations.RecentRequests{},
		"speedtest": diagnostics.Report{}, "bottleneck": diagnostics.Bottleneck{}, "bundle": diagnosticcmd.BundleManifest{}, "bundle files": diagnostics.NodeFiles{},
		"key list": customerkey.List{}, "key usage page": customerkey.UsagePage{}, "key usage": keycmd.KeyUsageReport{}, "key rotate": keycmd.RotationReport{},
		"ldap check": access.DirectoryCheck{}, "simulation": admin.SimulationResult{}, "permissions": admin.CallerPermissions{},
		"drain plan": operations.DrainPlan{},
	} {
		lines = append(lines, describeJSONType("type "+name, v)...)
	}
	checkReleasedInterfaces(t, "admin", lines)

	lines = nil
	for text := range strings.SplitSeq(adminCommands, "\n") {
		maps.Copy(seen, given)
		text, refused := strings.CutPrefix(text, "!")
		code, out, errs := runAdmin(t, append(strings.Fields(expandPlaceholders(text, seen)), "--json")...)
		var answer any
		if err := decodeLastJSON(out, &answer); err != nil || (code != 0) != refused {
			t.Errorf("%s: %d %s%s", text, code, out, errs)
		}
		words := strings.Fields(text)
		lines = append(lines, describeJSON(strings.Join(words[:min(2, len(words))], " ")+" --json prints", answer, seen)...)
	}
	checkReleasedInterfaces(t, "json", slices.DeleteFunc(lines, isMeasured))
	now := listMetrics(t, r)
	checkReleasedInterfaces(t, "metrics", now)
	checkMetricsDocumented(t, now)
	if *recordRelease != "" {
		checkAdminCoverage(t, calls)
	}
}
