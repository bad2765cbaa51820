package importer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/bucket/notification"
	"holdfast/exchange/miniodisk"
	"holdfast/identity/miniopolicy"
	"holdfast/internal/kind"
)

// PlannedBucket summarizes what importing a bucket would copy.
type PlannedBucket struct {
	Name     string `json:"name"`
	Keys     int64  `json:"keys"`
	Versions int64  `json:"versions"`
	Bytes    int64  `json:"bytes"`
	Complete bool   `json:"complete"` // counting finished
	Renamed  int64  `json:"renamed"`  // versions whose ID will change
	Problem  string `json:"problem,omitempty"`

	Settings []string `json:"settings,omitempty"` // settings that will not be imported, with reasons
	Notes    []string `json:"notes,omitempty"`    // settings that will be rewritten
	// Blockers lists the entries of Settings that prevent the switch unless it is forced.
	Blockers       []string `json:"blockers,omitempty"`
	MayHideObjects bool     `json:"may_hide_objects,omitempty"` // see Job
}

// Plan counts the contents of the given source buckets and reports the settings that cannot be
// imported. If no buckets are given, it covers all buckets.
func (i *Importer) Plan(ctx context.Context, source string, buckets []string) ([]PlannedBucket, error) {
	r, err := i.connect(ctx, source)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	names, err := r.selectBuckets(ctx, buckets)
	if err != nil {
		return nil, err
	}
	isMinIO, err := r.isMinIO(ctx)
	if err != nil {
		return nil, err
	}
	counting, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	out := make([]PlannedBucket, len(names))
	expected := make([]*BucketState, len(names)) // check settings first, because counting may use up the timeout
	blockers, problems := make([][]string, len(names)), make([]error, len(names))
	for n, name := range names {
		expected[n], blockers[n], problems[n] = i.previewSettings(counting, r, name)
	}
	for n, name := range names {
		out[n] = r.countBucket(counting, name)
		out[n].MayHideObjects = isMinIO && r.s3 != nil
		out[n].Settings, out[n].Notes, out[n].Blockers = expected[n].Settings, expected[n].Notes, blockers[n]
		switch {
		case counting.Err() != nil && problems[n] != nil:
			out[n].Problem = "timed out reading the bucket's settings; specify fewer buckets"
		case problems[n] != nil:
			out[n].Problem = problems[n].Error()
		}
		if _, err := i.checkDestination(ctx, r, name); err != nil && !kind.Is(err, kind.NoSuchBucket) {
			out[n].Problem = err.Error()
		}
	}
	return out, ctx.Err()
}

// countBucket counts the keys, versions and bytes of a bucket, stopping early if ctx is done.
func (r *remote) countBucket(ctx context.Context, bucket string) PlannedBucket {
	b := PlannedBucket{Name: bucket}
	err := r.walkKeys(ctx, bucket, "", func(h keyHistory) error {
		b.add(&h)
		return ctx.Err()
	})
	b.Complete = err == nil
	if err != nil && ctx.Err() == nil {
		b.Problem = err.Error()
	}
	return b
}

func (b *PlannedBucket) add(h *keyHistory) {
	b.Keys++
	if h.err != nil && b.Problem == "" {
		b.Problem = fmt.Sprintf("key %q: %v", h.key, h.err)
	}
	for k := range h.versions {
		b.Versions++
		b.Bytes += h.versions[k].Size
		if !h.versions[k].keepsID() {
			b.Renamed++
		}
	}
}

// VolumePlan summarizes what a takeover of MinIO's drives would import.
type VolumePlan struct {
	Buckets []PlannedBucket
	// Customer counts the SSE-C versions. CompressedCustomer counts those of them that can be
	// converted only when a client supplies the key.
	Customer, CompressedCustomer int64
	Unsupported                  int64     // keys that stop the takeover unless it is forced
	Damaged                      int64     // versions that are listed, but that MinIO cannot read either
	Failures                     []Failure // a sample of both kinds; the keys start with their bucket

	Users, Groups, ServiceAccounts, Policies int // only attached policies count
	Notes                                    []string
	Blockers                                 []string      // the reasons why the takeover would stop unless it is forced
	Downtime                                 time.Duration // an estimate
}

// The estimate of the downtime adds these costs to the time for reading the drives.
const (
	startCost = 5 * time.Second
	stubCost  = 200 * time.Microsecond
)

// PlanVolume reads all metadata of a volume, and calls progress after each key. It needs no cluster.
func PlanVolume(ctx context.Context, volume *miniodisk.Volume, progress func(versions int64)) (*VolumePlan, error) {
	from, began := newDriveRemote(TakeoverSource, volume), time.Now()
	names, err := from.bucketNames(ctx)
	if err != nil {
		return nil, err
	}
	p, offline := &VolumePlan{}, &Importer{cfg: Config{Targets: assumedTargets{}}}
	if err := volume.CheckConfig(ctx); err != nil {
		p.Blockers = append(p.Blockers, err.Error())
	}
	if export, err := from.exportMinIOUsers(ctx); err != nil {
		p.Blockers = append(p.Blockers, err.Error())
	} else {
		p.addUsers(export)
	}
	var versions int64
	for _, name := range names {
		state, _, err := offline.previewSettings(ctx, from, name)
		b := PlannedBucket{Name: name, Settings: state.Settings, Notes: state.Notes, Blockers: takeoverBlockers(state)}
		if err == nil {
			err = from.walkKeys(ctx, name, "", func(h keyHistory) error {
				b.add(&h)
				p.addKey(name, &h)
				versions += int64(len(h.versions))
				progress(versions)
				return ctx.Err()
			})
		}
		if b.Complete = err == nil; err != nil {
			b.Problem = err.Error()
			p.Blockers = append(p.Blockers, fmt.Sprintf("bucket %s: %v", name, err))
		}
		p.Buckets, p.Blockers = append(p.Buckets, b), append(p.Blockers, b.Blockers...)
	}
	if p.Unsupported > 0 {
		p.Blockers = append(p.Blockers, fmt.Sprintf("keys that are unreadable or not supported: %d", p.Unsupported))
	}
	p.Downtime = startCost + time.Since(began) + time.Duration(versions)*stubCost
	return p, ctx.Err()
}

func (p *VolumePlan) addUsers(e *minioExport) {
	p.Users, p.Groups, p.ServiceAccounts, p.Policies = len(e.users), len(e.groups), len(e.serviceAccounts), len(e.mappedPolicies())
	p.Blockers = slices.Concat(p.Blockers, caseConflicts("users", sortedKeys(e.users)), caseConflicts("groups", sortedKeys(e.groups)))
	for _, text := range caseConflicts("policies", sortedKeys(e.policies)) {
		p.Notes = append(p.Notes, text+", which stops the takeover if tokens name policies")
	}
	p.Notes = append(p.Notes, "users and their policies are fully validated only at the start, which stops if one is invalid")
	for _, name := range sortedKeys(e.mappedPolicies()) {
		if e.policies[name] == nil {
			continue
		}
		_, notes := miniopolicy.Import(e.policies[name])
		for _, text := range notes {
			p.Notes = append(p.Notes, fmt.Sprintf("policy %s: %s", name, text))
		}
	}
}

func (p *VolumePlan) addKey(bucket string, h *keyHistory) {
	failure := h.err
	if h.err != nil {
		p.Unsupported++
	}
	for n := range h.versions {
		switch v := h.versions[n].stored; {
		case v.Err != nil && h.err == nil:
			p.Damaged++
			failure = fmt.Errorf("version %s: %w", v.ID, v.Err)
		case v.Encryption == miniodisk.SSEC:
			if p.Customer++; needsCustomerKey(v) {
				p.CompressedCustomer++
			}
		}
	}
	if failure != nil && len(p.Failures) < maxFailures {
		p.Failures = append(p.Failures, Failure{Key: bucket + "/" + h.key, Reason: failure.Error()})
	}
}

// assumedTargets has every event target, since a takeover creates them from MinIO's settings.
type assumedTargets struct{ noTargets }

func (assumedTargets) Resolve(_ context.Context, name, kind string) (notification.Destination, error) {
	return notification.Destination{Name: notification.QualifiedName(name, kind), MinIO: true}, nil
}
