package s3

import (
	"context"
	"maps"
	"sort"
	"strings"

	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// This file implements bucket settings and metadata updates for fakeEngine, which keeps one version
// per key.

func (f *fakeEngine) UpdateBucket(_ context.Context, name string, c object.BucketChange) (object.BucketInfo, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.recordCall("UpdateBucket"); err != nil {
		return object.BucketInfo{}, err
	}
	b := f.buckets[name]
	if err := f.checkBucket(name); err != nil {
		return b, err
	}
	if c.IfRevision != 0 && c.IfRevision != b.Revision {
		return b, kind.New(kind.Conflict, "changed")
	}
	docs := maps.Clone(b.Documents)
	if docs == nil {
		docs = map[string][]byte{}
	}
	for n, v := range c.Documents {
		if len(v) == 0 {
			delete(docs, n)
			continue
		}
		docs[n] = v
	}
	b.Documents, b.Revision, b.ObjectLock = docs, b.Revision+1, b.ObjectLock || c.ObjectLock
	if c.Versioning != nil {
		b.Versioning = *c.Versioning
	}
	f.buckets[name] = b
	return b, nil
}

func (f *fakeEngine) Stat(_ context.Context, bucket, key, _ string) (object.Info, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	info, err := f.stat("Stat", bucket, key)
	if f.afterStat != nil {
		f.afterStat()
	}
	return info, err
}

func (f *fakeEngine) stat(method, bucket, key string) (object.Info, error) {
	if err := f.recordCall(method); err != nil {
		return object.Info{}, err
	}
	if err := f.checkBucket(bucket); err != nil {
		return object.Info{}, err
	}
	o := f.objects[bucket+"/"+key]
	if o == nil {
		return object.Info{}, kind.New(kind.NoSuchKey, "The specified key does not exist.")
	}
	return o.Info, nil
}

func (f *fakeEngine) Update(_ context.Context, r object.UpdateRequest) (object.Info, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recordEvents(r.Bucket, r.Key, r.EventsFunc)
	if _, err := f.stat("Update", r.Bucket, r.Key); err != nil {
		return object.Info{}, err
	}
	o := f.objects[r.Bucket+"/"+r.Key]
	if r.VersionID != "" && r.VersionID != "null" && r.VersionID != o.Identity.String() {
		return object.Info{}, kind.New(kind.NoSuchVersion, "no such version")
	}
	if r.Tags != nil {
		o.Tags = *r.Tags
	}
	if r.LegalHold != nil {
		o.LegalHold, o.HoldReleased = *r.LegalHold, o.HoldReleased || !*r.LegalHold
	}
	if r.Retention != nil {
		o.Retention = r.Retention
	}
	if r.ACL != nil {
		o.ACL = r.ACL
	}
	return o.Info, nil
}

func (f *fakeEngine) ListVersions(_ context.Context, r object.ListVersionsRequest) (object.VersionsPage, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.recordCall("ListVersions"); err != nil {
		return object.VersionsPage{}, err
	}
	if err := f.checkBucket(r.Bucket); err != nil {
		return object.VersionsPage{}, err
	}
	var page object.VersionsPage
	for name, o := range f.objects {
		if key, ok := strings.CutPrefix(name, r.Bucket+"/"); ok && strings.HasPrefix(key, r.Prefix) && key > r.KeyAfter {
			page.Entries = append(page.Entries, object.VersionEntry{VersionID: "null", Latest: true,
				ListEntry: object.ListEntry{Key: key, Size: o.Size, ETag: o.ETag, Modified: o.Modified, StorageClass: o.StorageClass}})
		}
	}
	sort.Slice(page.Entries, func(i, j int) bool { return page.Entries[i].Key < page.Entries[j].Key })
	if len(page.Entries) > r.Limit {
		page.Entries, page.More = page.Entries[:r.Limit], true
	}
	return page, nil
}

// Accessed implements accessNotifier.
func (f *fakeEngine) QueueReadEvent(_ context.Context, i *object.Info, o *metapb.Outgoing) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.announced = append(f.announced, announcement{i.Key, o})
}

// announcement holds the events that a request published for a key.
type announcement struct {
	key string
	o   *metapb.Outgoing
}

// recordEvents records the events of a write.
func (f *fakeEngine) recordEvents(bucket, key string, events object.EventsFunc) {
	b := f.buckets[bucket]
	if events == nil {
		return
	}
	if o := events(&b); o != nil {
		f.announced = append(f.announced, announcement{key, o})
	}
}

func (f *fakeEngine) AcceptReplica(_ context.Context, r *object.Replica) (int, error) {
	f.replicas = append(f.replicas, r)
	if len(r.Parts) > 0 || r.DeleteMarker {
		return 0, nil
	}
	return 1, nil
}
