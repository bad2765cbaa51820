package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// probeBytes is the size of the image that Probe creates. It is large enough for an ext4 file
// system with a journal.
const probeBytes = 16 << 20

// Probe returns an error if this machine cannot simulate power cuts. It calls CutPower on a
// temporary disk and checks that only the synced data survives.
func Probe() error {
	dir, err := os.MkdirTemp("", "holdfast-disk-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	d, err := Make(filepath.Join(dir, "d"), probeBytes)
	if err != nil {
		return err
	}
	defer run("umount", d.Dir)
	kept, lost := filepath.Join(d.Dir, "kept"), filepath.Join(d.Dir, "lost")
	if err := errors.Join(os.WriteFile(kept, []byte("kept"), 0o600), d.Flush(), os.WriteFile(lost, []byte("lost"), 0o600), d.CutPower(), d.Remount()); err != nil {
		return err
	}
	_, errLost := os.Stat(lost)
	if content, err := os.ReadFile(kept); string(content) != "kept" || !errors.Is(errLost, os.ErrNotExist) {
		return fmt.Errorf("disk: unexpected state after simulated power cut (synced file: content %q, read error: %w; unsynced file: stat error: %v)", content, err, errLost)
	}
	return nil
}
