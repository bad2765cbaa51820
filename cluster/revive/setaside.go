package revive

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta/replica"
)

// setAsideTimeout is how long drives may take to verify their metadata, set it aside and rebuild their
// shard indexes. The drives continue after a timeout.
const setAsideTimeout = time.Hour

// planSetAside lists the drives with damaged metadata, and derives the code that sets it aside. Offline
// drives count only while a group is lost, because they are otherwise rebuilt automatically.
func (l *LossReport) planSetAside(drives []replica.DriveSources) {
	slices.SortFunc(drives, func(a, b replica.DriveSources) int { return strings.Compare(a.Location, b.Location) })
	var online []string
	for _, d := range drives {
		switch {
		case d.Online:
			l.Corrupt, online = append(l.Corrupt, d.Damaged), append(online, d.Location)
		case d.Damaged != "" && len(l.Lost) > 0:
			l.Damaged, l.setAside = append(l.Damaged, d.Damaged), append(l.setAside, d.Location)
		}
	}
	if len(l.Damaged) == 0 {
		l.setAside = online
	}
	if len(l.setAside) > 0 {
		l.SetAsideCode = fmt.Sprintf("%s-%.*x", l.Cluster, codeBytes, sha256.Sum256(fmt.Appendf(nil, "%q", l.setAside)))
	}
}

// setAside makes the drives at the given locations rename their damaged directories, and waits until
// they have been reopened.
func (r *Reviver) setAside(ctx context.Context, locations []string) error {
	if slices.Contains(locations, "") {
		return errOldNodes
	}
	for end := time.Now().Add(setAsideTimeout); len(locations) > 0; {
		if time.Now().After(end) {
			return kind.New(kind.Timeout, "timed out waiting for the drives %s; see the logs of their nodes", strings.Join(locations, ", "))
		}
		for _, location := range locations {
			r.cfg.Sources.SetAside(ctx, location)
		}
		if err := wait.Sleep(ctx, pollInterval); err != nil {
			return err
		}
		drives := r.cfg.Sources.Sources(ctx)
		locations = slices.DeleteFunc(locations, func(location string) bool {
			return !slices.ContainsFunc(drives, func(d replica.DriveSources) bool { return d.Location == location })
		})
	}
	return r.awaitElections(ctx)
}
