package server

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/internal/health"
)

// newOperator creates the backend of the admin API. The metadata groups and the repair and
// rebalancing jobs must already be running.
func (s *server) newOperator(accessStore *access.Store) (*operations.Operator, error) {
	c, n := s.core, s.network
	cfg := operations.Config{
		Metadata: c.meta, Layout: s.directory, Repair: c.repair, Rebalance: c.rebalance, Groups: c.storage.host, Healed: c.storage.opener.RepairCount,
		Replicas: c.replicas.Progress, Condition: func() operations.Condition { return s.condition(accessStore) },
		RepairAfter: s.cfg.Network.RepairAfter, ReclaimAfter: s.cfg.ReclaimAfter, Secrets: s.cfg.keys,
		History: s.metrics.History, ReplicationStats: s.replicationStats, Version: s.cfg.Version, Audit: s.audit, Logger: s.cfg.Logger,
		EraseKept: c.storage.host.EraseKept,
		Traces:    &s.frontend.traces, Check: func(ctx context.Context) (health.List, error) { return s.exchangeProblems(ctx, accessStore) },
	}
	if len(s.cfg.Data) > 0 { // a front node cannot add drives, because they would be missing after every restart
		cfg.AddDrive, cfg.Locate = s.addDrive, s.checkNewDrivePath
	}
	if s.takeover.enabled {
		cfg.MinIOFiles = &operations.MinIOFiles{AreNeeded: s.needsMinIOFiles, AreOn: mayHoldMinIOFiles}
	}
	if n == nil {
		cfg.Node, cfg.LevelActive = standaloneNodeID(c.storage.cluster), s.newRollbackGuard(c.storage)
	} else {
		cfg.Node, cfg.Groups, cfg.IsStalled, cfg.EraseKept = n.self.ID, n.router, n.pool.IsStalled, n.router.EraseKept
		cfg.Dial = func(address string) grpc.ClientConnInterface { return n.pool.Conn(address) }
	}
	o, err := operations.New(cfg)
	if err != nil {
		return nil, err
	}
	o.SetLostShardsCheck(func() bool { return s.hasLostShards(c.storage) })
	if n != nil {
		n.operators.Attach(o)
	}
	return o, errors.Join(s.registerSchemeMetrics(o), s.metrics.RegisterLatencies(s.latencies), s.metrics.RegisterProblems(o.ProblemsForMetrics))
}

// registerSchemeMetrics exports the cluster's scheme and the progress of re-encoding.
func (s *server) registerSchemeMetrics(o *operations.Operator) error {
	m := s.metrics
	return errors.Join(
		m.RegisterGauge("holdfast_scheme_data_shards", "Data shards of the cluster's scheme.",
			func() float64 { return float64(s.directory.View().Scheme.K) }),
		m.RegisterGauge("holdfast_scheme_parity_shards", "Parity shards of the cluster's scheme.",
			func() float64 { return float64(s.directory.View().Scheme.M) }),
		m.RegisterGauge("holdfast_scheme_min_parity_shards", "Parity shards of the weakest data in the cluster.", func() float64 {
			_, parity := o.SchemeTotals(context.Background())
			return float64(parity)
		}),
		m.RegisterGauge("holdfast_reencode_pending_bytes", "Bytes of object data in the cluster that have to be re-encoded.", func() float64 {
			pending, _ := o.SchemeTotals(context.Background())
			return float64(pending)
		}),
		m.RegisterCounter("holdfast_reencode_written_bytes_total", "Bytes of new shards that this node has written by re-encoding.",
			func() float64 { return float64(s.currentCore().rebalance.Progress().Reencode.Bytes) }),
	)
}
