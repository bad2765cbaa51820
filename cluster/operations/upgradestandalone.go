package operations

import (
	"context"
	"encoding/json"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// A standalone server has no node record, so its version and the time it last changed are stored in
// this document of the system group.
const (
	programCollection = "program"
	programName       = "alone"
)

// versionRecord is the content of the standalone version document.
type versionRecord struct {
	Version    string `json:"version"`
	ReplacedMs int64  `json:"replaced_ms,omitempty"`
}

// newClusterAge is the age below which a cluster without a versionRecord is assumed to be newly
// created. An older cluster is assumed to have been upgraded from 0.1.0, which wrote no such
// record.
const newClusterAge = 10 * time.Minute

// recordStandaloneVersion loads the time at which a standalone server's version last changed, and
// updates the stored record if the running version differs.
func (o *Operator) recordStandaloneVersion(ctx context.Context) error {
	stored, _, err := documents.List(ctx, o.cfg.Metadata, programCollection, 0)
	if err != nil {
		return err
	}
	change, previous := &metapb.DocumentChange{Collection: programCollection, Name: programName, IfAbsent: true}, versionRecord{}
	now := o.cfg.Now()
	current := versionRecord{Version: o.cfg.Version, ReplacedMs: now.UnixMilli()}
	if len(stored) > 0 {
		if err := json.Unmarshal(stored[0].Value, &previous); err != nil {
			return kind.Wrap(kind.Corrupt, err, "operations: the stored version record is corrupt")
		}
		change.IfAbsent, change.IfRevision = false, stored[0].Revision
	} else {
		c, err := o.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}})
		if err != nil {
			return err
		}
		if now.Sub(time.UnixMilli(c.GetCluster().GetCreatedMs())) < newClusterAge {
			current.ReplacedMs = 0
		}
	}
	if previous.Version == current.Version {
		o.standaloneUpgradedMs.Store(previous.ReplacedMs)
		return nil
	}
	if change.Value, err = json.Marshal(current); err != nil {
		return err
	}
	_, err = documents.ApplyChanges(ctx, o.cfg.Metadata, change)
	if err == nil {
		o.standaloneUpgradedMs.Store(current.ReplacedMs)
	}
	return err
}
