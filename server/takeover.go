package server

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/formation"
	"holdfast/cluster/metabackup"
	"holdfast/exchange/importer"
	"holdfast/exchange/miniodisk"
	"holdfast/exchange/miniodisk/remote"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/rpc"
	"holdfast/meta"
	"holdfast/meta/documents"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

// The system group of a cluster that was formed on MinIO's drives has this document.
const (
	originCollection = "cluster-origin"
	minioOrigin      = "minio"
)

const (
	// peerDrivesTimeout limits a query for the drives of a node that appears to be alive.
	peerDrivesTimeout = 2 * time.Second
	// returningPeerTimeout applies to a node that appears to be down, but may have just started.
	returningPeerTimeout = 250 * time.Millisecond
	// maxMissingDrivesWait is how long the scan waits for nodes that it could do without.
	maxMissingDrivesWait = 20 * time.Second
	// maxBackupWait limits the wait for a metadata backup.
	maxBackupWait = 6 * time.Hour
)

// takeover holds a node's state for taking over MinIO's drives.
type takeover struct {
	drives []miniodisk.Drive // the local drives that have MinIO's files
	// enabled is true if the cluster was formed on MinIO's drives. It is set before any job starts.
	enabled    bool
	since      time.Time   // when enabled was set
	configured atomic.Bool // MinIODrives.OnVolume has succeeded
	imports    *importer.Importer
}

// findMinIODrives returns the drives in Config.MinIO.Dirs, except for empty replacements.
func (c *config) findMinIODrives() (drives []miniodisk.Drive) {
	for _, dir := range c.MinIO.Dirs {
		isHung := slices.ContainsFunc(c.hungDirs, func(hung string) bool { return drive.RootDir(hung) == filepath.Clean(dir) })
		if !isHung && miniodisk.IsDrive(dir) {
			drives = append(drives, miniodisk.NewDrive(dir))
		}
	}
	return drives
}

// mayHoldMinIOFiles reports whether a data directory has the name that is used on MinIO's drives.
func mayHoldMinIOFiles(dataDir string) bool { return filepath.Base(dataDir) == drive.NodeDirName }

// recordMinIOOrigin records that a new cluster is being formed on MinIO's drives. Every founder
// calls it before the cluster record exists, so no node can serve without knowing. Drives that are
// added later never start a takeover.
func (s *server) recordMinIOOrigin(ctx context.Context) error {
	candidates := slices.DeleteFunc(slices.Clone(s.founders), func(n formation.PlannedNode) bool {
		return n.ID == s.network.self.ID || !slices.ContainsFunc(n.Drives, func(d formation.PlannedDrive) bool { return mayHoldMinIOFiles(d.Path) })
	})
	found := len(s.takeover.drives) > 0 && (s.network == nil || s.founders != nil)
	if !found && len(candidates) == 0 {
		return nil
	}
	a, err := s.core.meta.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}})
	if a.GetCluster() != nil || err != nil && !kind.Is(err, kind.NotFound) {
		return err
	}
	var silent error
	if !found {
		for _, r := range rpc.CallAll(ctx, candidates, peerDrivesTimeout, func(ctx context.Context, n formation.PlannedNode) ([]miniodisk.Drive, error) {
			return remote.List(ctx, s.network.pool, n.PeerAddress)
		}) {
			if found = found || len(r.Value) > 0; r.Err != nil && !kind.Is(r.Err, kind.NotImplemented) {
				silent = kind.Wrap(kind.Unavailable, r.Err, "cannot check whether node %s has MinIO's drives", r.Peer.Name)
			}
		}
	}
	if !found {
		return silent
	}
	return documents.Put(ctx, s.core.meta, originCollection, minioOrigin, true)
}

// loadMinIOOrigin closes the gate if the cluster was formed on MinIO's drives.
func (s *server) loadMinIOOrigin(ctx context.Context) error {
	origin, err := documents.Get(ctx, s.core.meta, originCollection, minioOrigin)
	if origin != nil {
		s.takeover.enabled, s.takeover.since = true, time.Now()
		s.frontend.gate.close("checking MinIO's drives")
	} else if err == nil && len(s.takeover.drives) > 0 {
		s.cfg.Logger.Warn(`ignoring MinIO's files, because the cluster was formed without them; to import them, see "holdfast admin import source add --drives"`, "paths", s.cfg.MinIO.Dirs)
	}
	return err
}

func (s *server) takeoverConfig() importer.Takeover {
	space := &conversionSpace{view: s.directory.View, measure: s.measureDrives}
	return importer.Takeover{
		LocalDrives: s.takeover.drives, Start: s.takeover.enabled, Open: s.openMinIOVolume, Prepare: s.prepareScan,
		HasRoom: space.hasRoom, CheckDeletion: s.checkDeletion, RecoveredSince: s.recoveredSince, BackUpMetadata: s.backUpMetadata,
	}
}

// storagePeers returns the other nodes that have drives. It includes unreachable nodes only if
// requested, and only until they are marked as lost.
func (s *server) storagePeers(unreachable bool) []cluster.NodeView {
	return slices.DeleteFunc(slices.Clone(s.directory.View().Nodes), func(n cluster.NodeView) bool {
		return s.network == nil || n.Local || !n.Storage || !n.Alive && (!unreachable || n.State == metapb.Node_GONE)
	})
}

// openMinIOVolume opens the drives of all nodes that respond.
func (s *server) openMinIOVolume(ctx context.Context) (*miniodisk.Volume, error) {
	drives := slices.Clone(s.takeover.drives)
	for _, r := range rpc.CallAll(ctx, s.storagePeers(true), peerDrivesTimeout, func(ctx context.Context, n cluster.NodeView) ([]miniodisk.Drive, error) {
		if !n.Alive {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, returningPeerTimeout)
			defer cancel()
		}
		return remote.List(ctx, s.network.pool, n.PeerAddress)
	}) {
		drives = append(drives, r.Value...)
	}
	return miniodisk.Open(ctx, miniodisk.Config{Drives: drives, MasterKey: s.cfg.MinIO.MasterKey})
}

// prepareScan implements importer.Takeover.Prepare.
func (s *server) prepareScan(ctx context.Context, volume *miniodisk.Volume) error {
	switch level := s.directory.View().Level; {
	case level < release.Histories:
		return fmt.Errorf(`waiting for protocol level %d; the cluster has level %d, see "holdfast admin upgrade status"`, release.Histories, level)
	case !s.takeover.configured.Load():
		return errors.New("reading MinIO's configuration")
	case s.network != nil && volume.Missing() > 0 && time.Since(s.takeover.since) < maxMissingDrivesWait:
		return fmt.Errorf("waiting up to %s for %d more of MinIO's drives", maxMissingDrivesWait, volume.Missing())
	}
	return volume.CheckComplete(ctx) // waits for later pools
}

// checkDeletion implements importer.Takeover.CheckDeletion.
func (s *server) checkDeletion(ctx context.Context) error {
	for group := range s.core.meta.Groups() + 1 {
		if paused, err := s.deletions.IsPaused(ctx, group); err != nil {
			return err
		} else if paused {
			return errors.New(`deletions are paused after a recovery of the metadata; see "holdfast admin status"`)
		}
	}
	if s.held.Load() {
		return errors.New("deletions are paused during a backup of the drives")
	}
	return nil
}

// recoveredSince implements importer.Takeover.RecoveredSince.
func (s *server) recoveredSince(ctx context.Context, t time.Time) (bool, error) {
	all, err := cluster.SyncRecoveries(ctx, s.core.meta, cluster.FindRecoveries(s.groupStatus(ctx)))
	return slices.ContainsFunc(all, func(r cluster.Recovery) bool { return !r.Time.Before(t) }), err
}

// backUpMetadata implements importer.Takeover.BackUpMetadata. It does nothing if the operator has
// turned backups off.
func (s *server) backUpMetadata(ctx context.Context) error {
	if s.cfg.NoMetadataBackup {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxBackupWait)
	defer cancel()
	err := s.backups.BackUpNow(ctx)
	if errors.Is(err, metabackup.ErrNoDrive) { // the purge may be the only way to free space
		s.cfg.Logger.Warn("purging MinIO's files without a new metadata backup", "error", err)
		return nil
	}
	return err
}
