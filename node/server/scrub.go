package server

import (
	"context"
	"time"

	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/node/messages"
	"holdfast/proto/nodepb"
)

// withScrubber is like do, but passes the drive to fn as a node.Scrubber.
func (g *driveGate) withScrubber(ctx context.Context, fn func(node.Scrubber) error) error {
	return g.do(ctx, func(d node.Drive) error {
		s, ok := d.(node.Scrubber)
		if !ok {
			return kind.New(kind.NotImplemented, "server: drive %s does not support scrubbing", g.name)
		}
		return fn(s)
	})
}

func (s *Server) scrubStep(ctx context.Context, req *nodepb.ScrubRequest) (*nodepb.ScrubStep, error) {
	g, err := s.lookupGate(req.GetDrive())
	if err != nil {
		return nil, err
	}
	var step node.ScrubStep
	err = g.withScrubber(ctx, func(d node.Scrubber) (err error) {
		step, err = d.ScrubStep(node.Background(ctx), node.ScrubRequest{
			Pass: req.GetPass(), MaxAge: time.Duration(req.GetMaxAgeNs()), Finish: req.GetFinish(), BytesPerSecond: req.GetBytesPerSecond(),
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	a := &nodepb.ScrubStep{Pass: step.Pass, Complete: step.Complete, Fraction: step.Fraction, WaitNs: int64(step.Wait)}
	for _, shard := range step.Corrupt {
		a.Corrupt = append(a.Corrupt, messages.FromShard(shard))
	}
	return a, nil
}

func (s *Server) digests(ctx context.Context, req *nodepb.DigestsRequest) (*nodepb.ShardDigests, error) {
	g, shards, err := s.resolveShards(req.GetDrive(), req.GetShards())
	if err != nil {
		return nil, err
	}
	var digests []node.ShardDigest
	err = g.withScrubber(ctx, func(d node.Scrubber) (err error) {
		digests, err = d.Digests(ctx, req.GetPass(), shards)
		return err
	})
	if err != nil {
		return nil, err
	}
	a := &nodepb.ShardDigests{Digests: make([]*nodepb.ShardDigest, len(digests))}
	for i, d := range digests {
		a.Digests[i] = &nodepb.ShardDigest{}
		if d.Spec != (node.Spec{}) {
			a.Digests[i] = &nodepb.ShardDigest{Spec: messages.FromSpec(d.Spec), State: uint32(d.State), Digest: d.Digest[:]}
		}
	}
	return a, nil
}

// requestContext returns ctx, marked as background work if background is true.
func requestContext(ctx context.Context, background bool) context.Context {
	if background {
		return node.Background(ctx)
	}
	return ctx
}
