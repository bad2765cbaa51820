package lifecycle

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/testsupport/metatest"
	"holdfast/proto/metapb"
)

// day is the length of a rule's day in these tests.
const day = 10 * time.Second

const oneGroup = 1

type groups = *metatest.Groups // the alias keeps the embedded field from colliding with the Groups method

// fixture is a single group with a bucket "b" that has lifecycle rules, and a fake clock.
type fixture struct {
	groups
	t   *testing.T
	now time.Time
	// before, if set, runs once before the next DeleteVersion command to simulate a concurrent
	// request.
	before func()
	// onQuery, if set, is called before each query is executed.
	onQuery func(*metapb.Query)
}

func padID(s string) []byte { return append([]byte(s), make([]byte, 16-len(s))...) }

func newFixture(t *testing.T, state metapb.Versioning, rule string) *fixture {
	t.Helper()
	w := &fixture{groups: metatest.New(oneGroup), t: t, now: time.UnixMilli(1_000_000_000)}
	rule = "<LifecycleConfiguration><Rule><ID>r</ID><Filter/><Status>Enabled</Status>" + rule + "</Rule></LifecycleConfiguration>"
	w.apply(0, &metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{
		Bucket: &metapb.Bucket{Name: "b", Id: padID("b"), Documents: map[string][]byte{rulesDocument: []byte(rule)}}}}})
	if state != metapb.Versioning_UNVERSIONED {
		w.apply(0, &metapb.Command{Op: &metapb.Command_UpdateBucket{UpdateBucket: &metapb.UpdateBucket{Name: "b", Id: padID("b"), Versioning: state.Enum()}}})
	}
	return w
}

// Apply implements shardmove.Metadata.
func (fi *fixture) Apply(ctx context.Context, group uint32, c *metapb.Command) (*metapb.Result, error) {
	if f := fi.before; f != nil && c.GetDeleteVersion() != nil {
		fi.before = nil
		f()
	}
	return fi.groups.Apply(ctx, group, c)
}

// Ask implements shardmove.Metadata.
func (fi *fixture) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if fi.onQuery != nil {
		fi.onQuery(q)
	}
	return fi.groups.Query(ctx, group, q)
}

func (fi *fixture) apply(group uint32, c *metapb.Command) {
	fi.t.Helper()
	if _, err := fi.groups.Apply(fi.t.Context(), group, c); err != nil {
		fi.t.Fatal(err)
	}
}

// put creates a version with the given age. If hold is set, the version is under a legal hold.
func (fi *fixture) put(state metapb.Versioning, key, version string, age time.Duration, hold bool) {
	fi.t.Helper()
	fi.apply(oneGroup, &metapb.Command{NowMs: fi.now.Add(-age).UnixMilli(), Bucket: padID("b"), Key: key, Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
		Versioning: state, Manifest: &metapb.Manifest{VersionId: padID(version), Etag: "e", LegalHold: hold}}}})
}

// putDeleteMarker adds a delete marker as the current version of key.
func (fi *fixture) putDeleteMarker(key, marker string, age time.Duration) {
	fi.t.Helper()
	fi.apply(oneGroup, &metapb.Command{NowMs: fi.now.Add(-age).UnixMilli(), Bucket: padID("b"), Key: key, Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{
		Versioning: metapb.Versioning_ENABLED, MarkerId: padID(marker)}}})
}

func (fi *fixture) runner(change func(*Config)) *Runner {
	fi.t.Helper()
	cfg := Config{Metadata: fi, Interval: day, Day: day, pageSize: 2, scanRate: 1e9, saveInterval: time.Nanosecond, Now: func() time.Time {
		fi.now = fi.now.Add(time.Microsecond)
		return fi.now
	}}
	if change != nil {
		change(&cfg)
	}
	r, err := New(cfg)
	if err != nil {
		fi.t.Fatal(err)
	}
	return r
}

// scanOnce runs one scan with a new Runner, as a new leader would.
func (fi *fixture) scanOnce() Stats {
	fi.t.Helper()
	r := fi.runner(nil)
	if err := r.newGroupScan(oneGroup).scanIfDue(fi.t.Context()); err != nil {
		fi.t.Fatal(err)
	}
	s := r.Stats()
	s.LastWalk = time.Time{}
	return s
}

// remainingVersions lists the bucket's versions as KEY/VERSION, with "-" for a delete marker.
func (fi *fixture) remainingVersions() string {
	fi.t.Helper()
	a, err := fi.Query(fi.t.Context(), oneGroup, &metapb.Query{Bucket: padID("b"), Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{Limit: 100}}})
	if err != nil {
		fi.t.Fatal(err)
	}
	var all []string
	for _, e := range a.Entries {
		text := e.Key + "/" + strings.TrimRight(string(e.Current.VersionId), "\x00")
		if e.Current.DeleteMarker {
			text = e.Key + "/-"
		}
		all = append(all, text)
	}
	return strings.Join(all, " ")
}

func (fi *fixture) checkResult(got Stats, want Stats, left string) {
	fi.t.Helper()
	if got != want {
		fi.t.Errorf("%+v, want %+v", got, want)
	}
	if got := fi.remainingVersions(); got != left {
		fi.t.Errorf("remaining versions = %q, want %q", got, left)
	}
}

// TestRulesAreApplied checks that each action affects exactly the versions that its rule selects.
func TestRulesAreApplied(t *testing.T) {
	const on = metapb.Versioning_ENABLED
	w := newFixture(t, on, `<NoncurrentVersionExpiration><NewerNoncurrentVersions>1</NewerNoncurrentVersions><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>`+
		`<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload><Expiration><Days>3</Days></Expiration>`)
	w.put(on, "old", "v1", 4*day, false)
	w.put(on, "young", "v2", 2*day, false)
	for i := range 4 { // m3 is current, m2 is retained by the rule, and m0 is under a legal hold
		w.put(on, "many", fmt.Sprint("m", i), 2*day, i == 0)
	}
	w.apply(oneGroup, &metapb.Command{NowMs: 1, Bucket: padID("b"), Key: "up", Op: &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{
		Upload: &metapb.Upload{UploadId: padID("u"), VersionId: padID("uv"), InitiatedMs: w.now.Add(-2 * day).UnixMilli()}}}})
	w.checkResult(w.scanOnce(), Stats{Scanned: 7, Expired: 1, Removed: 1, Aborted: 1, Locked: 1, Walks: 1}, "many/m3 many/m2 many/m0 old/- old/v1 young/v2")
}

func TestUnversionedExpirationLeavesNoMarker(t *testing.T) {
	w := newFixture(t, metapb.Versioning_UNVERSIONED, `<Expiration><Days>3</Days></Expiration>`)
	w.put(metapb.Versioning_UNVERSIONED, "old", "v1", 4*day, false)
	w.put(metapb.Versioning_UNVERSIONED, "young", "v2", 2*day, false)
	w.checkResult(w.scanOnce(), Stats{Scanned: 2, Expired: 1, Walks: 1}, "young/v2")
}

// TestExpiredDeleteMarkersAreRemoved also checks that a marker stays while older versions exist.
func TestExpiredDeleteMarkersAreRemoved(t *testing.T) {
	w := newFixture(t, metapb.Versioning_ENABLED, `<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>`)
	w.putDeleteMarker("alone", "d1", day)
	w.put(metapb.Versioning_ENABLED, "hidden", "v1", 4*day, false)
	w.putDeleteMarker("hidden", "d2", day)
	w.checkResult(w.scanOnce(), Stats{Scanned: 3, Markers: 1, Walks: 1}, "hidden/- hidden/v1")
}

// TestConcurrentOverwriteIsNotExpired overwrites an object after the scan has read it.
func TestConcurrentOverwriteIsNotExpired(t *testing.T) {
	w := newFixture(t, metapb.Versioning_ENABLED, `<Expiration><Days>3</Days></Expiration>`)
	w.put(metapb.Versioning_ENABLED, "key", "v1", 4*day, false)
	w.before = func() { w.put(metapb.Versioning_ENABLED, "key", "v2", 0, false) }
	w.checkResult(w.scanOnce(), Stats{Scanned: 1, Changed: 1, Walks: 1}, "key/v2 key/v1")
}

// TestConcurrentTagChangePreventsExpiration changes an object's tags after the scan has read them,
// so that the rule no longer matches.
func TestConcurrentTagChangePreventsExpiration(t *testing.T) {
	for _, state := range []metapb.Versioning{metapb.Versioning_UNVERSIONED, metapb.Versioning_ENABLED} {
		w := newFixture(t, state, `<Expiration><Days>1</Days></Expiration>`)
		rule := `<LifecycleConfiguration><Rule><ID>r</ID><Filter><Tag><Key>tmp</Key><Value>1</Value></Tag></Filter><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>`
		w.apply(0, &metapb.Command{Op: &metapb.Command_UpdateBucket{UpdateBucket: &metapb.UpdateBucket{Name: "b", Id: padID("b"), Documents: map[string][]byte{rulesDocument: []byte(rule)}}}})
		for _, key := range []string{"kept", "tmp"} {
			w.apply(oneGroup, &metapb.Command{NowMs: w.now.Add(-2 * day).UnixMilli(), Bucket: padID("b"), Key: key, Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
				Versioning: state, Manifest: &metapb.Manifest{VersionId: padID("v1"), Etag: "e", Tags: "tmp=1"}}}})
		}
		w.before = func() {
			w.apply(oneGroup, &metapb.Command{Bucket: padID("b"), Key: "kept", Op: &metapb.Command_UpdateVersion{UpdateVersion: &metapb.UpdateVersion{Tags: proto.String("tmp=0")}}})
		}
		left := "kept/v1"
		if state == metapb.Versioning_ENABLED {
			left += " tmp/- tmp/v1"
		}
		w.checkResult(w.scanOnce(), Stats{Scanned: 2, Expired: 1, Changed: 1, Walks: 1}, left)
	}
}

// TestNewLeaderResumesScan checks that a scan continues from the saved cursor after a leader
// change.
func TestNewLeaderResumesScan(t *testing.T) {
	w := newFixture(t, metapb.Versioning_UNVERSIONED, `<Expiration><Days>3</Days></Expiration>`)
	for i := range 9 {
		w.put(metapb.Versioning_UNVERSIONED, fmt.Sprint("key", i), fmt.Sprint("v", i), 2*day, false)
	}
	pages := 0
	first := w.runner(func(c *Config) {
		// called before the first page and after each page
		c.Groups = leaderFunc(func() bool { pages++; return pages < 5 })
	})
	if err := first.newGroupScan(oneGroup).scanIfDue(t.Context()); err != errNotLeader {
		t.Fatalf("the first leader: %v", err)
	}
	seen := first.Stats().Scanned
	if seen < 4 || seen > 8 {
		t.Fatalf("the first leader has looked at %d of 9", seen)
	}
	// The saved cursor lags by up to one page, so a few keys may be scanned twice.
	if s := w.scanOnce(); s.Walks != 1 || s.Scanned < 9-seen || s.Scanned > 9-seen+3 {
		t.Errorf("the next leader looked at %d, after %d of 9", s.Scanned, seen)
	}
	if s := w.scanOnce(); s != (Stats{}) {
		t.Errorf("a second scan ran in the same interval: %+v", s)
	}
}

type leaderFunc func() bool

func (l leaderFunc) IsLeader(uint32) bool { return l() }
