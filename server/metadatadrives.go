package server

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/node"
)

// driveDirs returns the directories of all drives: first the data drives, then the metadata drives.
func (c *Config) driveDirs() []string { return slices.Concat(c.Data, c.Metadata) }

func (c *Config) isMetadataDir(path string) bool {
	return slices.ContainsFunc(c.Metadata, func(dir string) bool { return filepath.Clean(dir) == filepath.Clean(path) })
}

func (c *Config) validateMetadataDirs() error {
	if len(c.Metadata) > 0 && len(c.Data) == 0 {
		return errors.New("--metadata requires at least one --data directory")
	}
	if i := slices.IndexFunc(c.Data, c.isMetadataDir); i >= 0 {
		return fmt.Errorf("%s is listed in both --data and --metadata", c.Data[i])
	}
	return nil
}

// dataDriveIDs returns the IDs of the open data drives. A new cluster is formed from these drives
// only. Its replicas then move to the metadata drives, as they do in an existing cluster.
func (s *storage) dataDriveIDs() (ids []id.Drive) {
	s.mu.Lock()
	drives := slices.Clone(s.drives)
	s.mu.Unlock()
	for _, d := range drives {
		if !s.cfg.isMetadataDir(d.Status().Path) {
			ids = append(ids, d.ID())
		}
	}
	return ids
}

// currentView returns the current cluster view, or an empty view if the cluster directory has not
// been set yet.
func (s *storage) currentView() *cluster.View {
	if s.setup != nil {
		return s.setup.view()
	}
	if directory := s.directory.Load(); directory != nil {
		return directory.View()
	}
	return &cluster.View{}
}

// dataDriveStatuses returns the status of the reachable drives that can hold shards.
func (s *server) dataDriveStatuses(c *core) (statuses []node.Status) {
	view := s.directory.View()
	for _, d := range c.drives.All() {
		if st := d.Status(); !view.IsMetadata(st.ID) {
			statuses = append(statuses, st)
		}
	}
	return statuses
}

// metadataDriveNotes returns a status note if the metadata drives cannot be used until an upgrade
// has finished.
func (s *server) metadataDriveNotes() []string {
	if level := s.directory.View().Level; len(s.cfg.Metadata) == 0 || level >= release.MetadataDrives {
		return nil
	}
	return []string{"its --metadata drives are not used until the upgrade is finished; see `holdfast admin upgrade`"}
}
