package kv

// Badger writes through shared mappings of sparse files. If the file system cannot allocate a
// block, the kernel sends SIGBUS, which kills the process and all of its drives. Four measures
// prevent this:
//
//   - Commits are rejected once Config.CheckSpace reports too little space to flush the memtables.
//   - Compactions, which run even without commits, wait for space before each table (Compactions).
//   - The space for each table is allocated before Badger maps it, unless space is short (Ballast).
//   - Memtable logs are redirected to memory when they are mapped (redirectToMemory).

// CheckSpace returns an error if there is too little free space to write to the database.
func (d *DB) CheckSpace() error {
	if d.cfg.CheckSpace == nil {
		return nil
	}
	return d.cfg.CheckSpace()
}

// logLimitChange logs a message if Ballast.LimitErr has started or stopped returning an error. It
// takes the previous state and returns the current one.
func (d *DB) logLimitChange(wasLimited bool) bool {
	err := d.ballast.LimitErr()
	if err != nil && !wasLimited {
		d.cfg.Logger.Warn("disk quota is almost exhausted; the drive accepts only reads and deletions", "error", err)
	} else if err == nil && wasLimited {
		d.cfg.Logger.Info("disk quota no longer limits writes to the drive")
	}
	return err != nil
}
