// Package setaside lists the object versions in the databases and Raft logs that a server has set aside.
package setaside

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/proto/metapb"
	"holdfast/rescue/disk"
	"holdfast/rescue/history"
)

// Version identifies a version in metadata that a server has set aside. The version may have
// been deleted later, or its write may have been rejected.
type Version struct {
	Bucket id.Bucket
	Key    string
	ID     id.Version
	Null   bool
	Size   int64 // 0 if only the completion of its multipart upload is known
	// Modified is the time that clients see. Written is the time of the command, if known, which is
	// later for an imported or replicated version.
	Modified, Written time.Time

	data id.Data // of the first part, if any
}

// WrittenSince reports whether the version was written at or after t. The timestamps in data IDs wrap
// around, so they count only up to end.
func (v *Version) WrittenSince(t, end time.Time) bool {
	return !v.Written.Before(t) || !v.data.IsZero() && id.DataPeriod{FromMs: t.UnixMilli(), ToMs: end.UnixMilli()}.Contains(v.data)
}

// Scan calls visit for the versions in the given set-aside directories, whose server may be
// running. It omits delete markers, and can visit a version several times. It returns the names of the
// buckets that it finds.
func Scan(ctx context.Context, dirs []string, visit func(Version)) (map[id.Bucket]string, error) {
	names := map[id.Bucket]string{}
	addBucket := func(b *metapb.Bucket) {
		if bucket, err := id.FromBytes[id.Bucket](b.GetId()); err == nil {
			names[bucket] = b.Name
		}
	}
	addVersion := func(bucket id.Bucket, key string, m *metapb.Manifest, null bool, written time.Time) {
		version, err := id.FromBytes[id.Version](m.GetVersionId())
		if err != nil || m.DeleteMarker {
			return
		}
		v := Version{Bucket: bucket, Key: key, ID: version, Null: null, Size: int64(m.Size), Written: written}
		v.Modified = time.UnixMilli(cmp.Or(m.ModifiedMs, written.UnixMilli())).UTC()
		if len(m.Parts) > 0 {
			v.data, _ = id.FromBytes[id.Data](m.Parts[0].DataId) // inline data has no ID
		}
		visit(v)
	}
	visitReplica := func(r *disk.Replica) error {
		system, err := history.NewSystem(r)
		if err != nil {
			return err
		}
		for _, b := range system.Buckets {
			addBucket(b)
		}
		return history.NewGroup(r.Group, r).ForEachKey(func(bucket id.Bucket, key string, versions []*metapb.Manifest) error {
			for _, m := range versions {
				addVersion(bucket, key, m, m.NullVersion, time.UnixMilli(m.ModifiedMs))
			}
			return ctx.Err()
		})
	}
	visitCommand := func(index uint64, encoded []byte) error {
		cmd := &metapb.Command{}
		if err := proto.Unmarshal(encoded, cmd); err != nil {
			return fmt.Errorf("decode command %d: %w", index, err)
		}
		addBucket(cmd.GetCreateBucket().GetBucket())
		m, versioning := cmd.GetPutVersion().GetManifest(), cmd.GetPutVersion().GetVersioning()
		if c := cmd.GetCompleteUpload(); c != nil {
			m, versioning = &metapb.Manifest{VersionId: c.VersionId, ModifiedMs: c.ModifiedMs}, c.Versioning
		}
		if bucket, err := id.FromBytes[id.Bucket](cmd.Bucket); err == nil {
			addVersion(bucket, cmd.Key, m, versioning != metapb.Versioning_ENABLED, time.UnixMilli(cmd.NowMs))
		}
		return ctx.Err()
	}
	for _, dir := range dirs {
		if err := disk.ReadSetAside(vfs.OS{}, dir, visitReplica, visitCommand); err != nil {
			return nil, fmt.Errorf("setaside: read %s: %w", dir, err)
		}
	}
	return names, nil
}
