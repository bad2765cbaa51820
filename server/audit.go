package server

import (
	"cmp"
	"context"
	"errors"
	"os"

	"holdfast/api/accesslog"
	"holdfast/exchange/targets"
	"holdfast/internal/audit"
)

// openAudit opens this node's audit log if one is configured, and registers the audit metrics.
func (s *server) openAudit() (err error) {
	cfg := s.cfg.Audit
	if cfg.Dir != "" {
		host, _ := os.Hostname()
		cfg.Node, cfg.Deployment, cfg.Logger = cmp.Or(s.cfg.Network.Name, host, "node"), s.core.storage.cluster.String(), s.cfg.Logger
		if s.audit, err = audit.Open(cfg); err != nil {
			return err
		}
		s.onShutdown(stageAudit, func() {
			if err := s.audit.Close(); err != nil {
				s.cfg.Logger.Error("cannot close the audit log; the last entries may be missing", "error", err)
			}
		})
	}
	for _, c := range []struct {
		name, help string
		read       func(written, lost, unsent uint64) uint64
	}{
		{"holdfast_audit_lines_total", "Entries written to this node's audit log.", func(written, _, _ uint64) uint64 { return written }},
		{"holdfast_audit_lost_total", "Entries that could not be written to this node's audit log.", func(_, lost, _ uint64) uint64 { return lost }},
		{"holdfast_audit_unsent_total", "Audit log entries that were deleted before they were sent to a target.", func(_, _, unsent uint64) uint64 { return unsent }},
	} {
		if err := s.metrics.RegisterCounter(c.name, c.help, func() float64 { return float64(c.read(s.audit.Counts())) }); err != nil {
			return err
		}
	}
	return s.registerAuditRetentionMetrics()
}

// registerAuditRetentionMetrics registers metrics for the time span covered by the audit log.
func (s *server) registerAuditRetentionMetrics() error {
	return errors.Join(
		s.metrics.RegisterCounter("holdfast_audit_dropped_total",
			"Audit log entries for reads and for failed or anonymous requests that were deleted to free space.",
			func() float64 { return float64(s.audit.Dropped()) }),
		s.metrics.RegisterGauge("holdfast_audit_coverage_seconds",
			"Period for which this node's audit log is complete; +Inf if no entries were deleted.",
			func() float64 { all, _ := s.audit.Coverage(); return all }),
		s.metrics.RegisterGauge("holdfast_audit_changes_coverage_seconds",
			"Period for which this node's audit log contains all changes; +Inf if none were deleted.",
			func() float64 { _, changes := s.audit.Coverage(); return changes }),
		s.metrics.RegisterGauge("holdfast_audit_min_coverage_seconds",
			"Minimum period that the audit log should cover (--audit-log-min-coverage).",
			s.cfg.Audit.MinCoverage.Seconds),
	)
}

// auditShippingJobs returns one background job per configured target. Each job sends this node's
// audit log to its target.
func (s *server) auditShippingJobs(receivers *targets.Targets) (jobs []func(context.Context)) {
	if s.audit == nil {
		return nil
	}
	for _, name := range s.cfg.Audit.Targets {
		jobs = append(jobs, func(ctx context.Context) {
			s.audit.Ship(ctx, name, func(ctx context.Context, lines [][]byte) (int, error) {
				return receivers.SendLines(ctx, name, s.cfg.Network.Name, lines)
			})
		})
	}
	return jobs
}

// newAccessLogs creates the collector for bucket access logs and registers its metrics.
func (s *server) newAccessLogs() (*accesslog.Log, error) {
	l := accesslog.New(s.cfg.Logger)
	for _, c := range []struct {
		name, help string
		read       func(delivered, lost uint64) uint64
	}{
		{"holdfast_access_log_lines_total", "Access log lines that this node has stored in their target buckets.", func(delivered, _ uint64) uint64 { return delivered }},
		{"holdfast_access_log_lost_total", "Access log lines that this node could not store.", func(_, lost uint64) uint64 { return lost }},
	} {
		if err := s.metrics.RegisterCounter(c.name, c.help, func() float64 { return float64(c.read(l.Counts())) }); err != nil {
			return nil, err
		}
	}
	return l, nil
}
