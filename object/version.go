package object

import (
	"context"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

const nullVersion = "null"

// formatVersionID returns the version ID as shown by the S3 API. It returns "" for a bucket that
// has never had versioning enabled.
func formatVersionID(m *metapb.Manifest, versioning metapb.Versioning) string {
	switch {
	case m == nil || versioning == metapb.Versioning_UNVERSIONED && m.NullVersion:
		return ""
	case m.NullVersion:
		return nullVersion
	}
	return hex.EncodeToString(m.VersionId)
}

// formatNewVersionID returns the version ID to report for a write. If versioning is suspended, AWS
// reports the ID "null" for reads but no ID for writes.
func formatNewVersionID(version []byte, versioning metapb.Versioning) string {
	if versioning != metapb.Versioning_ENABLED {
		return ""
	}
	return hex.EncodeToString(version)
}

// formatCommittedVersionID returns the version ID that was reported to the client when m was
// committed, regardless of the bucket's current versioning state.
func formatCommittedVersionID(m *metapb.Manifest) string {
	if m.GetNullVersion() {
		return ""
	}
	return hex.EncodeToString(m.GetVersionId())
}

// toProto converts r to its stored form. It returns nil if r is nil.
func (r *Retention) toProto() *metapb.Retention {
	if r == nil {
		return nil
	}
	p := &metapb.Retention{Mode: r.Mode}
	if !r.Until.IsZero() {
		p.UntilMs = r.Until.UnixMilli()
	}
	return p
}

func protectionFromManifest(m *metapb.Manifest) Protection {
	p := Protection{LegalHold: m.LegalHold, HoldReleased: m.HoldReleased}
	if r := m.Retention; r != nil {
		p.Retention = &Retention{Mode: r.Mode, Until: time.UnixMilli(r.UntilMs).UTC()}
	}
	return p
}

// Update changes the tags, locks or ACL of a version in place and returns its new Info. It returns
// kind.AccessDenied if a lock forbids the change, and kind.MethodNotAllowed for a delete marker.
func (e *Engine) Update(ctx context.Context, r UpdateRequest) (Info, error) {
	t, err := e.resolveTarget(ctx, r.Bucket, r.Key)
	if err == nil {
		t.events = r.Events
		t, err = e.refreshTarget(ctx, t, r.EventsFunc)
	}
	if err != nil {
		return Info{}, err
	}
	u := &metapb.UpdateVersion{Tags: r.Tags, Retention: r.Retention.toProto(), BypassGovernance: r.BypassGovernance, LegalHold: r.LegalHold, Acl: r.ACL,
		HoldReleased: r.LegalHold != nil && !*r.LegalHold}
	if r.VersionID != "" {
		if u.VersionId, u.NullVersion, err = parseVersionID(r.VersionID); err != nil {
			return Info{}, err
		}
	}
	cmd := e.newCommand(t)
	if r.Replication != "" {
		u.Replication, u.Store, u.Stores, u.ReplicationError = &r.Replication, r.Store, r.Stores, r.ReplicationError
		u.IfRewrappedMs = r.IfRewrappedMs
		if len(r.Deliveries) > 0 {
			u.Deliveries, cmd.Needs = r.Deliveries, uint32(release.Deliveries)
		}
	} else if t.order != metapb.Order_COMMIT {
		u.ChangedMs = e.cfg.Now().UnixMilli()
	}
	cmd.Op = &metapb.Command_UpdateVersion{UpdateVersion: u}
	res, err := e.commit(ctx, t, cmd)
	if err != nil {
		return Info{}, err
	}
	return infoFromManifest(t, res.Manifest), nil
}

// RecordReplicationStatus stores the replication status of several versions in a bucket. Only the
// key, version ID and replication fields of each update are used.
func (e *Engine) RecordReplicationStatus(ctx context.Context, bucket string, updates []UpdateRequest) error {
	b, err := e.catalog.lookupBucket(ctx, bucket)
	if err != nil {
		return err
	}
	byGroup, needs := map[uint32][]*metapb.Noted{}, release.Outbox
	for i := range updates {
		r := &updates[i]
		u := &metapb.UpdateVersion{Replication: &r.Replication, Store: r.Store, Stores: r.Stores, ReplicationError: r.ReplicationError, IfRewrappedMs: r.IfRewrappedMs}
		if len(r.Deliveries) > 0 {
			u.Deliveries, needs = r.Deliveries, release.Deliveries
		}
		if u.VersionId, u.NullVersion, err = parseVersionID(r.VersionID); err != nil {
			return err
		}
		group := meta.GroupForKey(e.cfg.Metadata.Groups(), b.id, r.Key)
		byGroup[group] = append(byGroup[group], &metapb.Noted{Key: r.Key, Update: u})
	}
	for group, noted := range byGroup {
		for len(noted) > 0 {
			cmd := &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Bucket: b.id[:], Needs: uint32(needs), Op: &metapb.Command_NoteReplicated{NoteReplicated: &metapb.NoteReplicated{Noted: noted}}}
			res, err := e.cfg.Metadata.Apply(ctx, group, cmd)
			if err != nil {
				return err
			}
			noted = noted[min(max(1, int(res.Done)), len(noted)):]
		}
	}
	return nil
}

// Stat returns the Info of a version without requiring its encryption key. It is intended for tag,
// lock and ACL operations. Like Head, it returns both an Info and an error for a delete marker.
func (e *Engine) Stat(ctx context.Context, bucket, key, version string) (Info, error) {
	t, err := e.resolveTarget(ctx, bucket, key)
	if err != nil {
		return Info{}, err
	}
	m, err := e.queryVersion(ctx, t, version, &metapb.GetVersion{WithoutParts: true})
	if m == nil {
		return Info{}, err
	}
	return infoFromManifest(t, m), err
}

// ListVersions returns a page of versions, delete markers and common prefixes, sorted by key and
// then from newest to oldest.
func (e *Engine) ListVersions(ctx context.Context, r ListVersionsRequest) (VersionsPage, error) {
	b, err := e.catalog.lookupBucket(ctx, r.Bucket)
	if err != nil {
		return VersionsPage{}, err
	}
	withReplication := r.WithReplication && e.TracksDeliveries()
	entries, more, err := e.listVersionEntries(ctx, b, r, withReplication)
	if err != nil {
		return VersionsPage{}, err
	}
	page := VersionsPage{More: more, Entries: make([]VersionEntry, len(entries))}
	for i, en := range entries {
		page.Entries[i] = newVersionEntry(en)
		if withReplication {
			page.Entries[i].Replication = newReplicationState(en)
		}
	}
	if n := len(entries); n > 0 && !entries[n-1].CommonPrefix {
		page.NextVersion = versionMarker(entries[n-1])
	}
	return page, nil
}

func (e *Engine) listVersionEntries(ctx context.Context, b bucketRecord, r ListVersionsRequest, withEnvelopes bool) (entries []*metapb.Entry, more bool, err error) {
	sequence, after, err := e.resolveVersionMarker(ctx, b, r)
	if err != nil {
		return nil, false, err
	}
	return e.mergeListings(ctx, r.Limit, func(ctx context.Context, group uint32, last *metapb.Entry, limit int) (*metapb.Answer, error) {
		q := &metapb.ListVersions{Prefix: r.Prefix, Delimiter: r.Delimiter, KeyAfter: r.KeyAfter, SequenceAfter: sequence, VersionAfter: after, AfterPrefix: r.AfterPrefix, Limit: uint32(limit),
			Envelopes: withEnvelopes}
		if last != nil {
			q.KeyAfter, q.AfterPrefix, q.SequenceAfter, q.VersionAfter = last.Key, last.CommonPrefix, last.Current.GetSequence(), last.Current.GetVersionId()
		}
		return e.cfg.Metadata.Query(ctx, group, &metapb.Query{Bucket: b.id[:], Op: &metapb.Query_ListVersions{ListVersions: q}})
	})
}

// versionMarker returns the marker that resumes a listing after en. See resolveVersionMarker.
func versionMarker(en *metapb.Entry) string {
	return hex.EncodeToString(en.Current.GetVersionId()) + "." + strconv.FormatUint(en.Current.GetSequence(), 36)
}

func newVersionEntry(en *metapb.Entry) VersionEntry {
	v := VersionEntry{ListEntry: newListEntry(en), Latest: en.Latest}
	if c := en.Current; c != nil {
		v.Away, v.Customer, v.Sealed = c.Away, c.Away && c.Sealed, c.Sealed && !c.Managed
		v.DeleteMarker, v.VersionID = c.DeleteMarker, hex.EncodeToString(c.VersionId)
		v.Identity, _ = id.FromBytes[id.Version](c.VersionId)
		if c.NullVersion {
			v.VersionID = nullVersion
		}
	}
	return v
}

// resolveVersionMarker returns the position at which a page starts within the versions of
// r.KeyAfter. Markers returned by ListVersions encode this position, so they stay valid even if the
// version has been deleted. If the marker is a plain version ID, the position is looked up in the
// group.
func (e *Engine) resolveVersionMarker(ctx context.Context, b bucketRecord, r ListVersionsRequest) (sequence uint64, version []byte, err error) {
	if r.VersionAfter == "" {
		return 0, nil, nil
	}
	if r.KeyAfter == "" || r.AfterPrefix {
		return 0, nil, kind.New(kind.InvalidArgument, "A version-id marker cannot be specified without a key marker.")
	}
	name, text, ok := strings.Cut(r.VersionAfter, ".")
	if ok {
		sequence, err = strconv.ParseUint(text, 36, 64)
	}
	version, _, parseErr := parseVersionID(name)
	if parseErr != nil || err != nil || ok && sequence == 0 {
		return 0, nil, kind.New(kind.InvalidArgument, "Invalid version id specified")
	}
	if ok {
		return sequence, version, nil
	}
	t := target{bucket: b.id, bucketName: r.Bucket, key: r.KeyAfter, group: meta.GroupForKey(e.cfg.Metadata.Groups(), b.id, r.KeyAfter)}
	sequence, err = e.lookupVersionSequence(ctx, t, name)
	return sequence, nil, err
}

// queryVersion fetches the manifest of a version from its group. For a delete marker it returns
// both the manifest and an error.
func (e *Engine) queryVersion(ctx context.Context, t target, version string, q *metapb.GetVersion) (m *metapb.Manifest, err error) {
	if version != "" {
		if q.VersionId, q.NullVersion, err = parseVersionID(version); err != nil {
			return nil, err
		}
	}
	from, to := q.PlaceFrom, q.PlaceTo
	q.PlaceTo = placementRangeEnd(from, to)
	a, err := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: q}})
	if err == nil {
		err = e.loadMissingPlacements(ctx, t, a.Manifest, from, to)
	}
	if err != nil {
		return nil, err
	}
	switch m = a.Manifest; {
	case m == nil && version != "":
		return nil, kind.New(kind.NoSuchVersion, "The specified version does not exist.")
	case m == nil:
		return nil, kind.New(kind.NoSuchKey, "The specified key does not exist.")
	case m.DeleteMarker && version == "":
		return m, kind.New(kind.NoSuchKey, "The specified key does not exist.")
	case m.DeleteMarker:
		return m, kind.New(kind.MethodNotAllowed, "The specified method is not allowed against this resource.")
	}
	return m, nil
}

// parseVersionID parses an S3 version ID. It also accepts the UUID form with dashes, which clients
// use for objects imported from MinIO.
func parseVersionID(s string) (version []byte, isNull bool, err error) {
	if s == "null" {
		return nil, true, nil
	}
	digits := s
	if len(s) == 36 && s[8] == '-' && s[13] == '-' && s[18] == '-' && s[23] == '-' {
		digits = strings.ReplaceAll(s, "-", "")
	}
	v, err := id.Parse[id.Version](digits)
	if err != nil {
		return nil, false, kind.WithDetails(kind.New(kind.InvalidArgument, "Invalid version id specified"), "ArgumentName", "versionId", "ArgumentValue", s)
	}
	return v[:], false, nil
}

// lookupVersionSequence returns the sequence number of a version so that a listing can resume from
// it. The group may know the position even if the version has been deleted. If it does not, the
// listing restarts at the key's newest version, so the client may see duplicates but never misses a
// version.
func (e *Engine) lookupVersionSequence(ctx context.Context, t target, version string) (sequence uint64, err error) {
	q := &metapb.GetVersion{WithoutParts: true}
	if q.VersionId, q.NullVersion, err = parseVersionID(version); err != nil {
		return 0, err
	}
	a, err := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: q}})
	if err != nil && !kind.Is(err, kind.NoSuchVersion) {
		return 0, err
	}
	if sequence = a.GetManifest().GetSequence(); sequence == 0 {
		sequence = math.MaxUint64
	}
	return sequence, nil
}
