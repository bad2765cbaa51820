package operate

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
type program struct {
	Version    string `json:"version"`
	ReplacedMs int64  `json:"replaced_ms,omitempty"`
}

// newClusterAge is the age below which a cluster without a versionRecord is assumed to be newly
// created. An older one is assumed to be upgraded from 0.1.0, which wrote no such record.
const youngCluster = 10 * time.Minute

// recordStandaloneVersion loads the time at which a standalone server's version last changed, and
// updates the stored record if the running version differs.
func (o *Operator) noteProgram(ctx context.Context) error {
	stored, _, err := documents.List(ctx, o.cfg.Metadata, programCollection, 0)
	if err != nil {
		return err
	}
	change, was := &metapb.DocumentChange{Collection: programCollection, Name: programName, IfAbsent: true}, program{}
	now := o.cfg.Now()
	is := program{Version: o.cfg.Version, ReplacedMs: now.UnixMilli()}
	if len(stored) > 0 {
		if err := json.Unmarshal(stored[0].Value, &was); err != nil {
			return kind.Wrap(kind.Damaged, err, "operate: the stored version record is corrupt")
		}
		change.IfAbsent, change.IfRevision = false, stored[0].Revision
	} else {
		c, err := o.cfg.Metadata.Ask(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}})
		if err != nil {
			return err
		}
		if now.Sub(time.UnixMilli(c.GetCluster().GetCreatedMs())) < youngCluster {
			is.ReplacedMs = 0
		}
	}
	if was.Version == is.Version {
		o.replacedAlone.Store(was.ReplacedMs)
		return nil
	}
	if change.Value, err = json.Marshal(is); err != nil {
		return err
	}
	_, err = documents.Change(ctx, o.cfg.Metadata, change)
	if err == nil {
		o.replacedAlone.Store(is.ReplacedMs)
	}
	return err
}
