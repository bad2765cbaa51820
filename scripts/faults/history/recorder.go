package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
)

// Config configures a Recorder.
type Config struct {
	Fronts *load.Fronts
	Bucket string // created by Start, with versioning enabled
	Seed   uint64
	// Clients is the number of concurrent clients. The default is 12.
	Clients int
	// Gap is the mean delay between a client's operations.
	Gap time.Duration
	// Rotation adds clients that rotate the keys of SSE-C objects, both in Bucket and in a second,
	// unversioned bucket. It requires a cluster whose upgrade is finished.
	Rotation bool
}

const (
	hotKeys = 8
	// maxOpsPerKey is the number of operations after which clients switch to a new key. Histories
	// must stay short, because the cost of checking one grows faster than its length.
	maxOpsPerKey = 300
	// requestTimeout is the time after which a request's outcome is recorded as unknown.
	requestTimeout = 5 * time.Second
	// maxKnownVersions is the number of recent versions that are tracked for each key. Clients
	// choose from these versions.
	maxKnownVersions = 6
)

// version is an object version known to the clients.
type version struct {
	value    uint32
	id, etag string
}

// A hotKey is a key that many clients access concurrently.
type hotKey struct {
	name     string
	uses     int
	versions []version // most recently observed versions
}

// Recorder runs the clients and records their history.
type Recorder struct {
	cfg     Config
	history *History
	values  atomic.Uint32 // value of the most recent body

	mu         sync.Mutex
	keys       [hotKeys]*hotKey
	retired    []string
	sealedUses [sealedSlots]int  // see acquireSealedObject
	byID       map[string]uint32 // version ID → value

	stop    chan struct{}
	running sync.WaitGroup
	client  int // client ID used for the final listings
}

// Start creates the bucket and runs the clients until Finish is called.
func Start(ctx context.Context, cfg Config) (*Recorder, error) {
	if cfg.Clients == 0 {
		cfg.Clients = 12
	}
	r := &Recorder{cfg: cfg, history: newHistory(), byID: map[string]uint32{}, stop: make(chan struct{}), client: cfg.Clients}
	for i := range r.keys {
		r.keys[i] = &hotKey{name: r.keyName(i, 0)}
	}
	c := cfg.Fronts.RandomRunning(rand.New(rand.NewPCG(cfg.Seed, 0))).Core()
	if err := c.MakeBucket(ctx, cfg.Bucket, minio.MakeBucketOptions{}); err != nil {
		return nil, fmt.Errorf("history: create bucket: %w", err)
	}
	if err := c.EnableVersioning(ctx, cfg.Bucket); err != nil {
		return nil, fmt.Errorf("history: enable versioning: %w", err)
	}
	if cfg.Rotation {
		if err := c.MakeBucket(ctx, cfg.Bucket+unversionedSuffix, minio.MakeBucketOptions{}); err != nil {
			return nil, fmt.Errorf("history: create bucket: %w", err)
		}
		r.client += rotationClients
	}
	for n := range r.client {
		w := &client{Recorder: r, number: n, rand: rand.New(rand.NewPCG(cfg.Seed, uint64(n)+1))}
		r.running.Go(func() { w.run(ctx) })
	}
	return r, nil
}

func (r *Recorder) keyName(slot, n int) string { return fmt.Sprintf("key%d/%d", slot, n) }

// acquireKey returns the name and the known versions of the key in the given slot. After
// maxOpsPerKey uses, the slot gets a new key.
func (r *Recorder) acquireKey(slot int) (name string, known []version) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := r.keys[slot]
	if k.uses++; k.uses > maxOpsPerKey {
		r.retired = append(r.retired, k.name)
		k = &hotKey{name: r.keyName(slot, len(r.retired)), uses: 1}
		r.keys[slot] = k
	}
	return k.name, k.versions
}

// recordVersion records a version that was written or read successfully.
func (r *Recorder) recordVersion(slot int, name string, v version) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v.id != "" {
		r.byID[v.id] = v.value
	}
	if k := r.keys[slot]; k.name == name && v.etag != "" {
		k.versions = append(k.versions[max(0, len(k.versions)-maxKnownVersions+1):len(k.versions):len(k.versions)], v)
	}
}

// Finish stops the clients, lists all versions and checks the history for linearizability. If the
// check fails, it writes an HTML visualization of the counterexample to htmlPath. The caller must
// remove all injected faults before calling Finish.
func (r *Recorder) Finish(ctx context.Context, htmlPath string) (Result, error) {
	close(r.stop)
	r.running.Wait()
	names := r.retired
	for _, k := range r.keys {
		names = append(names, k.name)
	}
	chance := rand.New(rand.NewPCG(r.cfg.Seed, 0))
	for _, name := range names {
		if err := r.recordListing(ctx, r.cfg.Fronts.RandomRunning(chance).Core(), name); err != nil {
			return Result{}, fmt.Errorf("history: list the versions of %s: %w", name, err)
		}
	}
	return r.history.check(htmlPath)
}

// recordListing lists all versions of a key and adds the result to the history.
func (r *Recorder) recordListing(ctx context.Context, c *minio.Core, name string) error {
	call, stack := r.history.now(), ""
	for o := range c.Client.ListObjects(ctx, r.cfg.Bucket, minio.ListObjectsOptions{Prefix: name, WithVersions: true, Recursive: true}) {
		if o.Err != nil {
			return o.Err
		}
		if o.Key != name {
			continue
		}
		value, known := r.byID[o.VersionID]
		if !known && !o.IsDeleteMarker { // the response to its write was lost
			var err error
			if value, _, err = readVersion(ctx, c, r.cfg.Bucket, name, o.VersionID); err != nil {
				return err
			}
		}
		stack = stack + push("", value)
	}
	r.history.add(r.client, input{key: name, kind: listVersions}, output{stack: stack}, call)
	return nil
}

// Check is like Finish, but also returns an error if no operation had a definite outcome. Otherwise
// a cluster could pass by failing every request. If the history has fewer than minOps operations,
// Check reports this through limit.Missed.
func (r *Recorder) Check(ctx context.Context, htmlPath string, minOps int) (Result, error) {
	v, err := r.Finish(ctx, htmlPath)
	switch {
	case err != nil:
	case v.Operations-v.Unknown <= v.Keys: // Finish adds one listing per key
		err = fmt.Errorf("history: the outcome of all %d client operations is unknown", v.Unknown)
	case r.cfg.Rotation && v.Rotations == 0:
		err = errors.New("history: no key rotation succeeded")
	case v.Operations < minOps:
		err = limit.Missed("history: %d operations were recorded; the minimum is %d", v.Operations, minOps)
	}
	return v, err
}
