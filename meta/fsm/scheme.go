package fsm

import (
	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// setScheme changes the erasure scheme for new data. The proposer must check that the drives can
// support the scheme, and make the command conditional on the layout version that it checked.
func (a *applier) setScheme(c *metapb.SetScheme) (*metapb.Result, error) {
	if c.K == 0 || c.K > maxShards || c.M > maxShards-c.K {
		return nil, reject(kind.InvalidArgument, "scheme %d+%d is out of range", c.K, c.M)
	}
	old, err := loadCluster(a.s)
	if err != nil {
		return nil, err
	}
	if old == nil {
		return nil, reject(kind.NotFound, "the cluster has not been initialized yet")
	}
	if err := a.checkLayoutVersion(c.IfVersion); err != nil {
		return nil, err
	}
	rec := proto.CloneOf(old)
	rec.K, rec.M, rec.SchemeSetMs = c.K, c.M, max(1, a.cmd.NowMs)
	return a.putLayoutRecord([]byte{tableCluster}, rec)
}
