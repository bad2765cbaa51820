package targets

import (
	"context"

	"holdfast/internal/health"
)

// Problems returns a problem for each target whose deliveries fail.
func (t *Targets) Problems(ctx context.Context) (l health.List, err error) {
	if err := t.refresh(ctx, 0); err != nil || len(t.Names()) == 0 { // Status queries every group
		return nil, err
	}
	all, err := t.Status(ctx)
	for i := range all {
		all[i].addProblem(&l)
	}
	return l, err
}

func (s *Status) addProblem(l *health.List) {
	switch subject := (health.Subject{Target: s.Name}); {
	case s.LastError == "":
	case s.Kind != S3:
		l.Add(health.TargetFailing, subject, "See `holdfast admin target status`", "events for target %s are delayed: %s", s.Name, s.LastError)
	case s.Denied():
		l.Add(health.ReplicationDenied, subject, "Grant the permission, and save the bucket's rules again", "replication to target %s has failed: %s", s.Name, s.LastError)
	default:
		l.Add(health.TargetFailing, subject, "See `holdfast admin replication status`", "replication to target %s is delayed: %s", s.Name, s.LastError)
	}
}
