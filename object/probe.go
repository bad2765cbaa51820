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

// Probe is a temporary object for measuring performance. Its data is written and read like the data
// of a normal object, but no record references it. It therefore belongs to no bucket and has no
// effect on listings, usage, quotas, events or replication. If the process exits before Delete is
// called, the orphan sweep removes the shards.
type Probe struct {
	engine *Engine
	target target
	part   *metapb.Part
	commit time.Duration
}

// PutProbe stores body as a Probe, following the same steps as Put. Instead of committing a new
// version, it deletes a nonexistent one. That command is replicated as usual but changes nothing.
func (e *Engine) PutProbe(ctx context.Context, body io.Reader, size int64) (*Probe, error) {
	bucket, err := id.Random[id.Bucket](e.cfg.Rand)
	if err != nil {
		return nil, err
	}
	const key = "probe"
	t := target{bucket: bucket, key: key, group: meta.GroupForKey(e.cfg.Metadata.Groups(), bucket, key)}
	stored, err := e.writer.storeBody(ctx, bodySpec{group: t.group, number: 1, body: body, size: size,
		checksum: newChecksumRequest(metapb.Checksum_CRC64NVME), etagIsMD5: true, onlyPart: true})
	if err != nil {
		return nil, err
	}
	cmd, start := e.newCommand(t), time.Now()
	cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{NullVersion: true}}
	if _, err := e.cfg.Metadata.Apply(ctx, t.group, cmd); err != nil {
		e.writer.discardShards(ctx, stored.part)
		return nil, err
	}
	return &Probe{engine: e, target: t, part: stored.part, commit: time.Since(start)}, nil
}

// CommitTime returns the time that PutProbe spent committing its metadata command.
func (p *Probe) CommitTime() time.Duration { return p.commit }

// Get queries the metadata group and writes the probe's data to w, like Engine.Get.
func (p *Probe) Get(ctx context.Context, w io.Writer) error {
	if _, err := p.engine.queryVersion(ctx, p.target, "", &metapb.GetVersion{}); err != nil && !kind.Is(err, kind.NoSuchKey) {
		return err
	}
	return p.engine.reader.streamPart(ctx, nil, p.part, 0, int64(p.part.Size), w, nil)
}

// Delete deletes the shards, even if ctx is done.
func (p *Probe) Delete(ctx context.Context) { p.engine.writer.discardShards(ctx, p.part) }
