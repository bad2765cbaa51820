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

// A standalone server has no node record. Instead, a document in the system group stores the
// server's version and the time of the last version change. These constants identify that document.
const (
	programCollection = "program"
	programName       = "alone"
)

// versionRecord is the document in which a standalone server stores its version.
type versionRecord struct {
	Version    string `json:"version"`
	ReplacedMs int64  `json:"replaced_ms,omitempty"`
}

// newClusterAge distinguishes new clusters from upgraded ones when there is no versionRecord. A
// cluster younger than this is assumed to be new. An older cluster is assumed to have been upgraded
// from 0.1.0, which did not write the record.
const newClusterAge = 10 * time.Minute

// recordStandaloneVersion loads the time of a standalone server's last version change. If the
// running version differs from the stored version, it updates the stored record.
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
