package object

import (
	"context"
	"io"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Probe is an object that exists only to be measured. Its data takes the same path as the data of
// any object, but no record references it. It therefore belongs to no bucket, and has no effect on
// listings, usage, quotas, events or replication. If the process dies before Delete, the orphan
// sweep removes the shards.
type Probe struct {
	engine *Engine
	target target
	part   *metapb.Part
	commit time.Duration
}

// PutProbe does the work of Put for a Probe. In place of the new version, it commits the deletion
// of a version that does not exist, which is replicated like any command and changes nothing.
func (e *Engine) PutProbe(ctx context.Context, body io.Reader, size int64) (*Probe, error) {
	bucket, err := id.Random[id.Bucket](e.cfg.Rand)
	if err != nil {
		return nil, err
	}
	const key = "probe"
	t := target{bucket: bucket, key: key, group: meta.GroupForKey(e.cfg.Metadata.Groups(), bucket, key)}
	stored, err := e.storeBody(ctx, bodySpec{group: t.group, number: 1, body: body, size: size,
		checksum: requestChecksum(metapb.Checksum_CRC64NVME), etagIsMD5: true, onlyPart: true})
	if err != nil {
		return nil, err
	}
	cmd, start := e.newCommand(t), time.Now()
	cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{NullVersion: true}}
	if _, err := e.cfg.Metadata.Apply(ctx, t.group, cmd); err != nil {
		e.discardShards(ctx, stored.part)
		return nil, err
	}
	return &Probe{engine: e, target: t, part: stored.part, commit: time.Since(start)}, nil
}

// CommitTime returns the part of PutProbe's time that was spent on the metadata.
func (p *Probe) CommitTime() time.Duration { return p.commit }

// Get does the work of Engine.Get: it queries the metadata group, and writes the data to w.
func (p *Probe) Get(ctx context.Context, w io.Writer) error {
	if _, err := p.engine.queryVersion(ctx, p.target, "", &metapb.GetVersion{}); err != nil && !kind.Is(err, kind.NoSuchKey) {
		return err
	}
	return p.engine.streamPart(ctx, nil, p.part, 0, int64(p.part.Size), w, nil)
}

// Delete deletes the shards, even if ctx is done.
func (p *Probe) Delete(ctx context.Context) { p.engine.discardShards(ctx, p.part) }
