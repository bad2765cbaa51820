package trace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/latency"
)

// Name returns the drive's name in the form NODE:PATH, or its ID if the location is unknown.
func (d *DriveCall) Name() string {
	if d.Path == "" {
		return d.ID
	}
	return d.Node + ":" + d.Path
}

// String lists the phases that took at least 1% of the time, longest first. It returns "" if p is
// nil.
func (p *Phases) String() string {
	if p == nil {
		return ""
	}
	type phase struct {
		name, detail string
		spent        time.Duration
	}
	var drive, leader string
	if d := p.SlowestDrive; d != nil {
		drive = fmt.Sprintf(" (slowest %s %s)", d.Name(), latency.Round(d.Duration))
	}
	if l := p.SlowestLeader; l != nil {
		leader = fmt.Sprintf(" (leader %s)", cmp.Or(l.Node, l.Address))
	}
	phases := []phase{
		{"memory", "", p.Memory}, {"authorization", "", p.Authorization}, {"metadata", leader, p.Metadata},
		{"drives", drive, p.Drives}, {"client", "", p.Client}, {"other", "", p.Other},
	}
	slices.SortStableFunc(phases, func(a, b phase) int { return cmp.Compare(b.spent, a.spent) })
	total := p.Memory + p.Authorization + p.Metadata + p.Drives + p.Client + p.Other
	var parts []string
	for _, one := range phases {
		if one.spent > total/100 {
			parts = append(parts, fmt.Sprintf("%s %s%s", one.name, latency.Round(one.spent), one.detail))
		}
	}
	return strings.Join(parts, ", ")
}
