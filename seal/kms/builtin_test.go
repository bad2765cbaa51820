package kms_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/seal"
	"holdfast/seal/kms"
)

var contextA = seal.Context{"aws:s3:arn": "arn:aws:s3:::b/a", "team": "x"}

func TestDecryptRequiresMasterKeyAndContext(t *testing.T) {
	k := newTestKMS(t, newMemStore(), newFakeClock(), "a")
	for _, name := range []string{"one", "two"} {
		noError(t, k.Create(t.Context(), name))
	}
	d := mustGenerate(t, k, "one", contextA)
	got, err := k.Decrypt(t.Context(), "one", d.Blob, contextA)
	if err != nil || !keysEqual(t, got, d.Key) {
		t.Fatal(err)
	}
	for what, c := range map[string]seal.Context{
		"none":          nil,
		"less":          {"aws:s3:arn": "arn:aws:s3:::b/a"},
		"more":          {"aws:s3:arn": "arn:aws:s3:::b/a", "team": "x", "y": ""},
		"other object":  {"aws:s3:arn": "arn:aws:s3:::b/b", "team": "x"},
		"case of names": {"aws:s3:arn": "arn:aws:s3:::b/a", "Team": "x"},
		"swapped":       {"aws:s3:arn": "x", "team": "arn:aws:s3:::b/a"},
	} {
		if _, err := k.Decrypt(t.Context(), "one", d.Blob, c); kms.CodeOf(err) != kms.Internal || !kind.Is(err, kind.Corrupt) {
			t.Errorf("context %s: %v", what, err)
		}
	}
	_, err = k.Decrypt(t.Context(), "two", d.Blob, contextA)
	wantCode(t, err, kms.Internal)
	_, err = k.Decrypt(t.Context(), "three", d.Blob, contextA)
	wantCode(t, err, kms.NotFound)
	for n := range d.Blob {
		f := bytes.Clone(d.Blob)
		f[n] ^= 0x80
		if _, err := k.Decrypt(t.Context(), "one", f, contextA); kms.CodeOf(err) != kms.Internal {
			t.Fatalf("byte %d: %v", n, err)
		}
	}
	for _, f := range [][]byte{nil, {1}, d.Blob[:84], append(bytes.Clone(d.Blob), 0)} {
		_, err := k.Decrypt(t.Context(), "one", f, contextA)
		wantCode(t, err, kms.Internal)
	}
	if e := mustGenerate(t, k, "one", contextA); keysEqual(t, e.Key, d.Key) || bytes.Equal(e.Blob, d.Blob) {
		t.Error("two data keys are equal")
	}
}

func TestRotateKeepsOldVersions(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k, other := newTestKMS(t, store, c, "a"), newTestKMS(t, store, c, "b")
	noError(t, k.Create(t.Context(), "one"))
	old := mustGenerate(t, k, "one", contextA)
	mustGenerate(t, other, "one", contextA)
	noError(t, k.Rotate(t.Context(), "one"))
	fresh := mustGenerate(t, k, "one", contextA)
	if old.Blob[4] != 1 || fresh.Blob[4] != 2 {
		t.Fatalf("versions %d and %d", old.Blob[4], fresh.Blob[4])
	}
	// The other node has cached only the old version. A blob with the new version makes it reload.
	c.advance(time.Second)
	for what, d := range map[string]kms.DataKey{"old": old, "new": fresh} {
		for _, n := range []*kms.Builtin{k, other} {
			if got, err := n.Decrypt(t.Context(), "one", d.Blob, contextA); err != nil || !keysEqual(t, got, d.Key) {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
	again := newTestKMS(t, store, c, "c") // simulates a restart
	if got, err := again.Decrypt(t.Context(), "one", old.Blob, contextA); err != nil || !keysEqual(t, got, old.Key) {
		t.Errorf("after a restart: %v", err)
	}
	moved := bytes.Clone(old.Blob)
	moved[4] = 2
	_, err := k.Decrypt(t.Context(), "one", moved, contextA)
	wantCode(t, err, kms.Internal)
}

func TestDisabledKeyIsUnusable(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k, other := newTestKMS(t, store, c, "a"), newTestKMS(t, store, c, "b")
	noError(t, k.Create(t.Context(), "one"))
	d := mustGenerate(t, other, "one", contextA)
	noError(t, k.Disable(t.Context(), "one"))
	noError(t, k.Disable(t.Context(), "one"))
	refused := func(n *kms.Builtin) {
		t.Helper()
		_, err := n.GenerateDataKey(t.Context(), "one", contextA)
		wantCode(t, err, kms.Disabled)
		_, err = n.Decrypt(t.Context(), "one", d.Blob, contextA)
		wantCode(t, err, kms.Disabled)
		if !strings.Contains(err.Error(), "one is disabled.") || !kind.Is(err, kind.InvalidRequest) {
			t.Error(err)
		}
	}
	refused(k)
	c.advance(5*time.Second + time.Millisecond) // Config.MaxAge
	refused(other)
	noError(t, k.Enable(t.Context(), "one"))
	c.advance(5*time.Second + time.Millisecond)
	for _, n := range []*kms.Builtin{k, other} {
		if got, err := n.Decrypt(t.Context(), "one", d.Blob, contextA); err != nil || !keysEqual(t, got, d.Key) {
			t.Error(err)
		}
	}
	if err := k.Disable(t.Context(), kms.KeyS3); !kind.Is(err, kind.InvalidArgument) {
		t.Errorf("the key of SSE-S3: %v", err)
	}
}

func TestReservedKeysAreCreatedOnce(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	nodes := []*kms.Builtin{newTestKMS(t, store, c, "a"), newTestKMS(t, store, c, "b"), newTestKMS(t, store, c, "c")}
	blobs := make([]kms.DataKey, 24)
	var wait sync.WaitGroup
	for n := range blobs {
		wait.Go(func() {
			d, err := nodes[n%3].GenerateDataKey(t.Context(), []string{kms.KeyS3, kms.KeyDefault}[n%2], contextA)
			if err != nil {
				t.Error(err)
			}
			blobs[n] = d
		})
	}
	wait.Wait()
	for n, d := range blobs {
		got, err := nodes[(n+1)%3].Decrypt(t.Context(), []string{kms.KeyS3, kms.KeyDefault}[n%2], d.Blob, contextA)
		if err != nil || !keysEqual(t, got, d.Key) {
			t.Errorf("%d: %v", n, err)
		}
	}
	if len(store.records) != 2 {
		t.Errorf("%d keys", len(store.records))
	}
	_, err := nodes[0].GenerateDataKey(t.Context(), "other", contextA)
	wantCode(t, err, kms.NotFound)
	if _, err := nodes[0].Decrypt(t.Context(), "nobody", blobs[0].Blob, nil); kms.CodeOf(err) != kms.NotFound || len(store.records) != 2 {
		t.Errorf("Decrypt created a key: %v", err)
	}
}

func TestConcurrentUpdatesAreNotLost(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k, other := newTestKMS(t, store, c, "a"), newTestKMS(t, store, c, "b")
	noError(t, k.Create(t.Context(), "one"))
	store.before = func() { noError(t, other.Disable(t.Context(), "one")) }
	noError(t, k.Rotate(t.Context(), "one"))
	list, err := other.List(t.Context())
	if err != nil || len(list) != 1 || list[0].Enabled || list[0].Versions != 2 {
		t.Fatalf("%+v, %v", list, err)
	}
	if err := k.Create(t.Context(), "one"); !kind.Is(err, kind.Conflict) {
		t.Errorf("duplicate Create: %v", err)
	}
	store.before = func() { noError(t, other.Create(t.Context(), "two")) }
	if err := k.Create(t.Context(), "two"); !kind.Is(err, kind.Conflict) {
		t.Errorf("concurrent Create: %v", err)
	}
	for _, change := range []func(context.Context, string) error{k.Rotate, k.Enable, k.Disable} {
		wantCode(t, change(t.Context(), "nobody"), kms.NotFound)
	}
	for _, name := range []string{"", "a b", "../x", "key/x", "alias/x", strings.Repeat("x", 129), "a:b", "é"} {
		if err := k.Create(t.Context(), name); !kind.Is(err, kind.InvalidArgument) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestList(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k := newTestKMS(t, store, c, "a")
	made := c.Now()
	for _, name := range []string{"b", "a", "c"} {
		noError(t, k.Create(t.Context(), name))
	}
	c.advance(time.Hour)
	noError(t, k.Rotate(t.Context(), "b"))
	noError(t, k.Disable(t.Context(), "c"))
	broken := store.get("a")
	broken[len(broken)-1] ^= 1
	store.put("a", broken)
	list, err := k.List(t.Context())
	noError(t, err)
	if len(list) != 3 || list[0].Name != "a" || list[0].Enabled || list[0].Damaged == "" ||
		!list[1].Enabled || list[1].Versions != 2 || !list[1].Created.Equal(made) || !list[1].Rotated.Equal(made.Add(time.Hour)) ||
		list[2].Enabled || list[2].Damaged != "" {
		t.Errorf("%+v", list)
	}
}

// A corrupt record makes its own key unusable, with a reason, and does not affect other keys.
func TestCorruptRecordAffectsOnlyItsKey(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k := newTestKMS(t, store, c, "a")
	noError(t, k.Create(t.Context(), "one"))
	noError(t, k.Create(t.Context(), "two"))
	d := mustGenerate(t, k, "two", contextA)
	good := store.get("one")
	more := append(bytes.Clone(good), good[len(good)-92:]...) // an extra version beyond the count
	more[len(good)+3]++
	edits := [][]byte{nil, {1}, good[:len(good)-1], append(bytes.Clone(good), 0), store.get("two"), more}
	for n := range good {
		f := bytes.Clone(good)
		f[n] ^= 1
		edits = append(edits, f)
	}
	// offset of the unauthenticated creation time (8 bytes), followed by count (2), version number
	// (4) and version time (8)
	at := bytes.Index(good, []byte("one")) + 3
	for n, f := range edits {
		store.put("one", f)
		fresh := newTestKMS(t, store, c, "fresh")
		if _, err := fresh.Decrypt(t.Context(), "two", d.Blob, contextA); err != nil {
			t.Fatalf("edit %d: the other key: %v", n, err)
		}
		if i := n - 6; i >= at && i < at+8 || i >= at+14 && i < at+22 {
			continue
		}
		if _, err := fresh.GenerateDataKey(t.Context(), "one", contextA); kms.CodeOf(err) != kms.InvalidState && kms.CodeOf(err) != kms.NotFound && kms.CodeOf(err) != kms.Disabled {
			t.Errorf("edit %d: %v", n, err)
		}
	}
	// A record that was copied to a different name must not open either.
	store.put("one", bytes.Replace(store.get("two"), []byte("two"), []byte("one"), 1))
	_, err := newTestKMS(t, store, c, "x").GenerateDataKey(t.Context(), "one", contextA)
	wantCode(t, err, kms.InvalidState)
	if err := newTestKMS(t, store, c, "x").Rotate(t.Context(), "one"); kms.CodeOf(err) != kms.InvalidState {
		t.Errorf("Rotate on a corrupt record: %v", err)
	}
}

func TestRecordEncodingIsCanonical(t *testing.T) {
	store := newMemStore()
	k := newTestKMS(t, store, newFakeClock(), "a")
	noError(t, k.Create(t.Context(), "one"))
	noError(t, k.Rotate(t.Context(), "one"))
	good := store.get("one")
	if again, err := kms.Reencode(good); err != nil || !bytes.Equal(again, good) {
		t.Fatal(err)
	}
	for n := range good { // any modified record that decodes must re-encode identically
		for _, x := range []byte{1, 0xff} {
			f := bytes.Clone(good)
			f[n] ^= x
			if again, err := kms.Reencode(f); err == nil && !bytes.Equal(again, f) {
				t.Errorf("byte %d: non-canonical encoding was accepted", n)
			}
		}
	}
	last := good[len(good)-92:]
	more := append(bytes.Clone(good), last...)
	more[len(good)+3]++
	if _, err := kms.Reencode(more); err == nil {
		t.Error("record with more versions than its count was accepted")
	}
}

func TestWrongClusterSecret(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	noError(t, newTestKMS(t, store, c, "a").Create(t.Context(), "one"))
	k, err := kms.NewBuiltin(kms.Config{Secret: clusterSecret(t, "other"), Store: store, Rand: newSeededRand("x"), Now: c.Now})
	noError(t, err)
	_, err = k.GenerateDataKey(t.Context(), "one", contextA)
	wantCode(t, err, kms.InvalidState)
	if !strings.Contains(err.Error(), "check the cluster secret") {
		t.Error(err)
	}
}

func TestStoreOutageFailsAfterMaxStale(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k := newTestKMS(t, store, c, "a")
	noError(t, k.Create(t.Context(), "one"))
	d := mustGenerate(t, k, "one", contextA)
	store.failWith(errors.New("no quorum"))
	c.advance(4 * time.Minute)
	if _, err := k.Decrypt(t.Context(), "one", d.Blob, contextA); err != nil {
		t.Fatalf("within MaxStale: %v", err)
	}
	c.advance(2 * time.Minute)
	_, err := k.Decrypt(t.Context(), "one", d.Blob, contextA)
	wantCode(t, err, kms.Unavailable)
	if !kind.Is(err, kind.Unavailable) {
		t.Error(err)
	}
	_, err = newTestKMS(t, store, c, "b").GenerateDataKey(t.Context(), "one", contextA)
	wantCode(t, err, kms.Unavailable)
	store.failWith(nil)
	if _, err := k.Decrypt(t.Context(), "one", d.Blob, contextA); err != nil {
		t.Errorf("after the store recovered: %v", err)
	}
}

func TestUnknownKeyReloadsAreRateLimited(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k := newTestKMS(t, store, c, "a")
	noError(t, k.Create(t.Context(), "one"))
	mustGenerate(t, k, "one", contextA)
	before := store.loadCount()
	for n := range 1000 {
		_, err := k.GenerateDataKey(t.Context(), fmt.Sprintf("made-up-%d", n), contextA)
		wantCode(t, err, kms.NotFound)
		c.advance(time.Millisecond)
	}
	if n := store.loadCount() - before; n < 1 || n > 5 {
		t.Errorf("%d loads in a second", n)
	}
	other := newTestKMS(t, store, c, "b")
	noError(t, other.Create(t.Context(), "two"))
	c.advance(300 * time.Millisecond)
	mustGenerate(t, k, "two", contextA) // just created on another node
}

func TestConcurrentUseAndRotation(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k, admin := newTestKMS(t, store, c, "a"), newTestKMS(t, store, c, "b")
	noError(t, k.Create(t.Context(), "one"))
	d := mustGenerate(t, k, "one", contextA)
	var wait sync.WaitGroup
	for range 4 {
		wait.Go(func() {
			for range 100 {
				if got, err := k.Decrypt(t.Context(), "one", d.Blob, contextA); err != nil || !keysEqual(t, got, d.Key) {
					t.Error(err)
					return
				}
				if _, err := k.GenerateDataKey(t.Context(), "one", contextA); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 20 {
		noError(t, admin.Rotate(t.Context(), "one"))
		c.advance(6 * time.Second)
	}
	wait.Wait()
}

func TestKeyAndVersionLimits(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	k := newTestKMS(t, store, c, "a")
	noError(t, k.Create(t.Context(), "one"))
	for range kms.MaxVersions - 1 {
		noError(t, k.Rotate(t.Context(), "one"))
	}
	if err := k.Rotate(t.Context(), "one"); !kind.Is(err, kind.InvalidArgument) {
		t.Errorf("one version too many: %v", err)
	}
	mustGenerate(t, k, "one", contextA)
	for n := range kms.MaxKeys - 1 {
		store.put(fmt.Sprintf("k%d", n), []byte(fmt.Sprintf("\x01\x01\x05k%04d", n)))
	}
	if err := k.Create(t.Context(), "more"); !kind.Is(err, kind.InvalidArgument) {
		t.Errorf("one key too many: %v", err)
	}
}

// readerFunc adapts a function to io.Reader, which keeps the underlying bytes out of formatted
// output.
type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestKeysAreNeverPrinted(t *testing.T) {
	store, c := newMemStore(), newFakeClock()
	canary := "canary-canary-canary-canary-0123"
	k, err := kms.NewBuiltin(kms.Config{Secret: clusterSecret(t, "cluster"), Store: store, Rand: readerFunc(strings.NewReader(strings.Repeat(canary, 100)).Read), Now: c.Now})
	noError(t, err)
	noError(t, k.Create(t.Context(), "one")) // the master key is the first read, so it equals the canary
	d := mustGenerate(t, k, "one", contextA)
	list, _ := k.List(t.Context())
	buckets, err := kms.NewBucketKeyCache(kms.BucketConfig{Now: c.Now})
	noError(t, err)
	kept, err := buckets.ForWrite(t.Context(), k, "one", contextA)
	noError(t, err)
	mux := kms.Mux{New: k, Open: map[byte]kms.KMS{1: k}}
	_, failed := k.Decrypt(t.Context(), "one", d.Blob, nil)
	var shown []string
	for _, v := range []any{k, d, &d, kept, list, mux, &mux, buckets, failed, kms.Envelopes{S3: k, KMS: mux, Buckets: buckets}} {
		for _, flags := range []string{"", "+", "#", " ", "0", "+#"} {
			for _, verb := range "vTtbcdoOqxXUeEfFgGsp" {
				shown = append(shown, fmt.Sprintf("%"+flags+string(verb), v))
			}
		}
		if b, err := json.Marshal(v); err == nil {
			shown = append(shown, string(b))
		}
	}
	shown = append(shown, string(store.get("one")), string(d.Blob))
	part := []byte(canary[8:13])
	for _, format := range []string{"%s", "%x", "%X", "% x", "%v", "%#v", "%b", "%o", "%d", "%U", "%c", "%q", "% X", "%#x"} {
		tell := strings.Trim(fmt.Sprintf(format, part), `[]{}"`)
		if at := slices.IndexFunc(shown, func(s string) bool { return strings.Contains(s, tell) }); at >= 0 {
			t.Fatalf("key leaked as %q in %q", tell, shown[at])
		}
	}
}

func TestConfigValidation(t *testing.T) {
	good := kms.Config{Secret: clusterSecret(t, "x"), Store: newMemStore(), Rand: newSeededRand("x"), Now: time.Now}
	for what, edit := range map[string]func(*kms.Config){
		"secret": func(c *kms.Config) { c.Secret = kms.Config{}.Secret },
		"store":  func(c *kms.Config) { c.Store = nil },
		"rand":   func(c *kms.Config) { c.Rand = nil },
		"clock":  func(c *kms.Config) { c.Now = nil },
	} {
		c := good
		edit(&c)
		if _, err := kms.NewBuiltin(c); err == nil {
			t.Errorf("config without %s was accepted", what)
		}
	}
	if _, err := kms.NewBucketKeyCache(kms.BucketConfig{}); err == nil {
		t.Error("config without a clock was accepted")
	}
}

// A request can outlive server shutdown. A key created concurrently with Close must either be
// usable or not be saved. This test is most effective with the race detector.
func TestCreateConcurrentWithClose(t *testing.T) {
	for i := range 200 {
		store, clock := newMemStore(), newFakeClock()
		k := newTestKMS(t, store, clock, "a")
		var closing sync.WaitGroup
		closing.Go(func() {
			for range i {
				runtime.Gosched()
			}
			k.Close()
		})
		err := k.Create(t.Context(), "late")
		if closing.Wait(); err == nil {
			mustGenerate(t, newTestKMS(t, store, clock, "a"), "late", contextA)
		}
	}
}
