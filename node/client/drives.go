package client

import (
	"sync"
	"sync/atomic"

	"holdfast/internal/id"
	"holdfast/node"
)

// Drives routes calls by drive ID. It is safe for concurrent use. Lookups are lock-free, because
// every request performs several of them, whereas drives are rarely added or removed.
type Drives struct {
	mu     sync.Mutex // serializes updates
	routes atomic.Pointer[map[id.Drive]node.Drive]
}

// NewDrives creates a router for the given drives.
func NewDrives(drives ...node.Drive) *Drives {
	d := &Drives{}
	d.routes.Store(&map[id.Drive]node.Drive{})
	for _, drive := range drives {
		d.Add(drive)
	}
	return d
}

// Drive returns the drive with the given ID, or false if there is currently no route to it.
func (d *Drives) Drive(driveID id.Drive) (node.Drive, bool) {
	drive, ok := (*d.routes.Load())[driveID]
	return drive, ok
}

// Add registers a drive, replacing any previous drive with the same ID.
func (d *Drives) Add(drive node.Drive) {
	driveID := drive.Status().ID
	d.updateRoutes(func(m map[id.Drive]node.Drive) { m[driveID] = drive })
}

// Remove unregisters a drive. Calls in flight are not interrupted.
func (d *Drives) Remove(driveID id.Drive) {
	d.updateRoutes(func(m map[id.Drive]node.Drive) { delete(m, driveID) })
}

// All returns all registered drives in no particular order.
func (d *Drives) All() []node.Drive {
	m := *d.routes.Load()
	all := make([]node.Drive, 0, len(m))
	for _, drive := range m {
		all = append(all, drive)
	}
	return all
}

// Routes returns all registered drives by ID. The caller must not modify the map.
func (d *Drives) Routes() map[id.Drive]node.Drive { return *d.routes.Load() }

func (d *Drives) updateRoutes(edit func(map[id.Drive]node.Drive)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := *d.routes.Load()
	next := make(map[id.Drive]node.Drive, len(old)+1)
	for name, drive := range old {
		next[name] = drive
	}
	edit(next)
	d.routes.Store(&next)
}
