package server

import (
	"google.golang.org/grpc"

	"holdfast/cluster/operations"
)

// newOperator creates the backend of the admin API. The metadata groups and the repair and
// rebalancing jobs must already be running.
func (s *server) newOperator() (*operations.Operator, error) {
	c, n := s.core, s.network
	cfg := operations.Config{
		Metadata: c.meta, Layout: s.directory, Repair: c.repair, Rebalance: c.rebalance, Groups: c.storage.host, Healed: c.storage.opener.RepairCount,
		Condition: s.condition, RepairAfter: s.cfg.Network.RepairAfter, Secrets: s.cfg.keys, History: s.metrics.History, ReplicationStats: s.replicationStats, Version: s.cfg.Version, Audit: s.audit, Logger: s.cfg.Logger,
	}
	if len(s.cfg.Data) > 0 { // a front node cannot add drives, because they would be missing after every restart
		cfg.AddDrive, cfg.Locate = s.addDrive, s.checkNewDrivePath
	}
	if n == nil {
		cfg.Node, cfg.LevelActive = standaloneNodeID(c.storage.cluster), s.newRollbackGuard(c.storage)
		return operations.New(cfg)
	}
	cfg.Node, cfg.Groups = n.self.ID, n.router
	cfg.Dial = func(address string) grpc.ClientConnInterface { return n.pool.Conn(address) }
	o, err := operations.New(cfg)
	if err == nil {
		n.operators.Attach(o)
	}
	return o, err
}
