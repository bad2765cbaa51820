package census

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"holdfast/internal/id"
	"holdfast/meta"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

// VersionRef identifies an object version. The version ID "null" refers to the null version.
type VersionRef struct{ Bucket, Key, Version string }

// Location lists the drives that hold a version's metadata and data.
type Location struct {
	BucketID       id.Bucket
	MetadataDrives []id.Drive // drives with a replica of the version's group
	Parts          []Shards
}

// Shards describes the shards of one part of an object. Parts that are stored inline have no
// shards.
type Shards struct {
	Needed int        // number of shards required to read the part
	Drives []id.Drive // drive of each shard; zero if the shard is missing
}

// Locate finds the given versions on the drives of a stopped cluster. It also returns the drives
// that hold a replica of the system group.
func Locate(ctx context.Context, drives []string, versions []VersionRef) (locations []Location, systemDrives []id.Drive, err error) {
	c := &census{drives: map[id.Drive]*drive.Drive{}}
	defer func() { err = errors.Join(err, c.close()) }()
	if err := c.open(ctx, Config{Drives: drives, Groups: meta.DefaultGroups, Logger: slog.New(slog.DiscardHandler)}); err != nil {
		return nil, nil, err
	}
	if err := c.waitConverged(ctx); err != nil {
		return nil, nil, err
	}
	replicas := map[uint32][]id.Drive{}
	for _, g := range c.host.Status(ctx).Groups {
		for _, m := range g.Members {
			replicas[g.Group] = append(replicas[g.Group], m.Drive)
		}
	}
	for _, n := range versions {
		p, err := c.locateVersion(ctx, n, replicas)
		if err != nil {
			return nil, nil, fmt.Errorf("census: find %s/%s version %s: %w", n.Bucket, n.Key, n.Version, err)
		}
		locations = append(locations, p)
	}
	return locations, replicas[meta.SystemGroup], nil
}

func (c *census) locateVersion(ctx context.Context, ref VersionRef, replicas map[uint32][]id.Drive) (Location, error) {
	b, err := c.meta.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetBucket_{GetBucket_: &metapb.GetBucket{Name: ref.Bucket}}})
	if err != nil || len(b.Buckets) != 1 {
		return Location{}, errors.Join(errors.New("bucket not found"), err)
	}
	p := Location{BucketID: id.Bucket(b.Buckets[0].Id)}
	group := meta.GroupForKey(c.meta.Groups(), p.BucketID, ref.Key)
	p.MetadataDrives = replicas[group]
	q := &metapb.GetVersion{NullVersion: ref.Version == "null"}
	if !q.NullVersion {
		v, err := id.Parse[id.Version](ref.Version)
		if err != nil {
			return p, err
		}
		q.VersionId = v[:]
	}
	a, err := c.meta.Query(ctx, group, &metapb.Query{Bucket: p.BucketID[:], Key: ref.Key, Op: &metapb.Query_GetVersion{GetVersion: q}})
	if err != nil {
		return p, err
	}
	for _, part := range a.GetManifest().GetParts() {
		if len(part.DataId) == 0 {
			continue
		}
		s := Shards{Needed: int(part.GetPlacement().GetLayout().GetK())}
		for _, d := range part.GetPlacement().GetDrives() {
			drive, _ := id.FromBytes[id.Drive](d) // a missing shard has an empty ID
			s.Drives = append(s.Drives, drive)
		}
		p.Parts = append(p.Parts, s)
	}
	return p, nil
}
