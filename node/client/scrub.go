package client

import (
	"context"
	"time"

	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/node/messages"
	"holdfast/node/sketch"
	"holdfast/proto/nodepb"
)

var _ node.Scrubber = (*Remote)(nil)

// ScrubStep implements node.Scrubber.
func (r *Remote) ScrubStep(ctx context.Context, req node.ScrubRequest) (node.ScrubStep, error) {
	a, err := callUnary[nodepb.ScrubStep](ctx, r, r.cfg.VerifyTimeout, messages.Scrub, &nodepb.ScrubRequest{
		Drive: r.cfg.Drive[:], Pass: req.Pass, MaxAgeNs: int64(req.MaxAge), Finish: req.Finish, BytesPerSecond: req.BytesPerSecond,
	})
	if err != nil {
		return node.ScrubStep{}, err
	}
	step := node.ScrubStep{Pass: a.GetPass(), Complete: a.GetComplete(), Fraction: a.GetFraction(), Wait: time.Duration(a.GetWaitNs())}
	for _, m := range a.GetCorrupt() {
		s, err := messages.ToShard(m)
		if err != nil {
			return node.ScrubStep{}, r.invalidResponse()
		}
		step.Corrupt = append(step.Corrupt, s)
	}
	return step, nil
}

// Digests implements node.Scrubber for up to messages.MaxPageSize shards.
func (r *Remote) Digests(ctx context.Context, pass uint64, shards []node.Shard) ([]node.ShardDigest, error) {
	q := &nodepb.DigestsRequest{Drive: r.cfg.Drive[:], Pass: pass}
	for _, s := range shards {
		q.Shards = append(q.Shards, messages.FromShard(s))
	}
	a, err := callUnary[nodepb.ShardDigests](ctx, r, r.cfg.VerifyTimeout, messages.Digests, q)
	if err != nil {
		return nil, err
	}
	if len(a.GetDigests()) != len(shards) {
		return nil, r.invalidResponse()
	}
	digests := make([]node.ShardDigest, len(shards))
	for i, m := range a.GetDigests() {
		if m.GetSpec() == nil {
			continue
		}
		if m.GetState() > uint32(node.DigestTooNew) || len(m.GetDigest()) != sketch.DigestLen {
			return nil, r.invalidResponse()
		}
		digests[i] = node.ShardDigest{State: node.DigestState(m.GetState()), Digest: sketch.Digest(m.GetDigest())}
		if digests[i].Spec, err = r.decodeSpec(m.GetSpec()); err != nil {
			return nil, err
		}
	}
	return digests, nil
}

func (r *Remote) invalidResponse() error {
	return kind.New(kind.Unavailable, "client: invalid response from the node at %s", r.cfg.Address)
}
