package links

import (
	"fmt"
	"slices"

	"holdfast/cluster/operations"
)

// Status holds the parts of a node's status that a Trial checks. It has its own JSON names, so that
// the trial also checks the format.
type Status struct {
	Links    []link
	Problems []struct{ Code string }
	Drives   []struct {
		ID, State string
		Node      string `json:"node_name"`
	}
}

type link struct{ From, To, Fault, Via string }

// checkNamed returns an error unless the status reports every rule of the fault.
func (f *Fault) checkNamed(s *Status) error {
	if f.reported == "" {
		return nil
	}
	for _, r := range f.Rules {
		if !slices.ContainsFunc(s.Links, func(l link) bool {
			// A poll is large in both directions, so its failure does not reveal the direction.
			return l.Fault == f.reported && (l.From == r.From && l.To == r.To || r.Drop == LargePackets && r.joins(l))
		}) {
			return fmt.Errorf("the fault %q from %s to %s is not among the links %+v", f.reported, r.From, r.To, s.Links)
		}
	}
	if !slices.ContainsFunc(s.Problems, func(p struct{ Code string }) bool { return p.Code == "link-broken" }) {
		return fmt.Errorf("link-broken is not among the problems %v", s.Problems)
	}
	return nil
}

// checkUnaffected returns an error if the status reports a link that works, or has marked a drive
// as lost that the other nodes can reach.
func (f *Fault) checkUnaffected(s *Status) error {
	for _, l := range s.Links {
		if !slices.ContainsFunc(f.Rules, func(r Rule) bool { return r.joins(l) }) {
			return fmt.Errorf("a working link is reported as broken: %+v", l)
		}
	}
	for _, d := range s.Drives {
		if d.State == operations.StateGone && d.Node != f.Isolated {
			return fmt.Errorf("drive %s of %s is marked as lost", d.ID, d.Node)
		}
	}
	return nil
}

// joins reports whether l is between the nodes of the rule, in either direction.
func (r Rule) joins(l link) bool {
	return l.From == r.From && l.To == r.To || l.From == r.To && l.To == r.From
}

// isDrained reports whether all drives of the node are retired.
func (s *Status) isDrained(node string) bool {
	for _, d := range s.Drives {
		if d.Node == node && d.State != operations.StateRetired {
			return false
		}
	}
	return true
}
