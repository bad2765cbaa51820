package server

import (
	"time"

	"google.golang.org/grpc"

	"holdfast/cluster/metabackup"
	"holdfast/internal/id"
)

// initMetadataBackups creates the job that backs up the metadata. A front node does not run the
// job, and uses it only to forward requests.
func (s *server) initMetadataBackups() (err error) {
	st := s.core.storage
	s.backups, err = metabackup.New(metabackup.Config{
		Groups: st.host, View: s.directory.View, Off: s.cfg.NoMetadataBackup, Now: time.Now, Logger: s.cfg.Logger,
		Dial: func(address string) grpc.ClientConnInterface { return s.network.pool.Conn(address) },
		Drive: func(driveID id.Drive) (metabackup.Drive, bool) {
			d, _ := st.routes.Drive(driveID)
			local, ok := d.(metabackup.Drive)
			return local, ok
		},
	})
	if err == nil && s.network != nil {
		s.network.backups.Attach(s.backups)
	}
	return err
}
