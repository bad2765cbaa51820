package miniomode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/cli/cmdline"
	"holdfast/exchange/miniodisk"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/node/drive"
)

const (
	// settingsCopyName is the file in a data directory that holds MinIO's config.json, exactly as
	// MinIO stored it. The settings then remain in effect without MinIO's files.
	settingsCopyName = "minio-config"
	// maxSettingsBytes limits the size of that file, which is usually about 10 KiB.
	maxSettingsBytes = 16 << 20
	// slowDriveGrace is how long the start waits for the other drives after a formatted drive has
	// responded.
	slowDriveGrace = 5 * time.Second
)

// Volume describes the local drives that MinIO has written. Except for MasterKey and Settings, it is
// zero if there are none.
type Volume struct {
	// Dirs lists the drives whose data directory is drive.NodeDirName, including empty replacements.
	Dirs []string
	// IsNew is true if none of the drives has a formatted data directory.
	IsNew bool
	// MasterKey is MinIO's master key. It may be nil.
	MasterKey *miniodisk.MasterKey
	// Settings holds MinIO's config.json as stored, or nil if it is not known.
	Settings []byte
	// NeedsSettings is true if the node must read Settings from the cluster's drives.
	NeedsSettings bool
}

// DataDir returns the data directory of a drive, given its absolute path.
func (v *Volume) DataDir(dir string) string {
	if slices.Contains(v.Dirs, dir) {
		return filepath.Join(dir, drive.NodeDirName)
	}
	return dir
}

// Contains reports whether path is among MinIO's files, where Holdfast must not write.
func (v *Volume) Contains(path string) bool {
	abs, _ := filepath.Abs(path) // the drives were resolved in the same way
	return path != "" && slices.ContainsFunc(v.Dirs, func(dir string) bool {
		return strings.HasPrefix(abs+"/", dir+"/") && !strings.HasPrefix(abs+"/", v.DataDir(dir)+"/")
	})
}

// Open opens MinIO's files on the local drives. If they do not suffice to list all objects, it
// returns the volume together with an error.
func (v *Volume) Open(ctx context.Context) (*miniodisk.Volume, error) {
	cfg := miniodisk.Config{MasterKey: v.MasterKey}
	for _, dir := range v.Dirs {
		cfg.Drives = append(cfg.Drives, miniodisk.NewDrive(dir))
	}
	volume, err := miniodisk.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return volume, volume.CheckComplete(ctx)
}

// A driveState describes a drive before the server starts. It is zero for an empty or hung drive.
type driveState struct {
	native, takenOver, hasMinIO bool
	settings                    []byte // the content of settingsCopyName
	settingsOutdated            bool   // MinIO has saved its settings since the copy was written
}

func inspectDrive(dir string) (s driveState) {
	data := drive.DataDir(vfs.OS{}, dir)
	s.native, s.takenOver = isFormatted(dir), data != dir
	s.hasMinIO = !s.native && cmdline.FileExists(filepath.Join(dir, miniodisk.SystemBucket))
	path := filepath.Join(data, settingsCopyName)
	if saved, err := os.Stat(path); err == nil {
		s.settings, _ = vfs.ReadFile(vfs.OS{}, path, maxSettingsBytes) // each drive has a copy
		original, err := os.Stat(filepath.Join(dir, miniodisk.SystemBucket, miniodisk.ConfigKey, "xl.meta"))
		s.settingsOutdated = err == nil && original.ModTime().After(saved.ModTime())
	}
	return s
}

func inspectDrives(dirs []string) []driveState {
	found, states := make([]driveState, len(dirs)), make([]driveState, len(dirs))
	hung := wait.ExceptStragglers(len(dirs), slowDriveGrace, func(i int) bool {
		found[i] = inspectDrive(dirs[i])
		return found[i].native || found[i].takenOver
	})
	for i := range dirs {
		if hung[i] == nil {
			states[i] = found[i]
		}
	}
	return states
}

// CheckNoVolume returns an error if one of dirs needs MinIO mode.
func CheckNoVolume(dirs []string) error {
	for i, s := range inspectDrives(dirs) {
		if s.takenOver {
			return fmt.Errorf("%s was taken over from MinIO; start the server with --%s", dirs[i], Flag)
		} else if s.hasMinIO {
			return fmt.Errorf("%s contains MinIO's data (.minio.sys); to take it over, stop MinIO and start the server with --%s, "+
				"or add --dry-run as well for a report (docs/start/minio.md)", dirs[i], Flag)
		}
	}
	return nil
}

// findVolume sets t.Volume.Dirs, and rejects the drives that cannot be taken over.
func (t *translation) findVolume(states []driveState) error {
	isNew := !slices.ContainsFunc(states, func(s driveState) bool { return s.takenOver })
	first := slices.IndexFunc(states, func(s driveState) bool { return s.hasMinIO })
	if isNew && first < 0 {
		return nil
	}
	t.Volume.IsNew = isNew
	for i, dir := range t.dirs {
		if !states[i].native {
			t.Volume.Dirs = append(t.Volume.Dirs, dir)
		} else if isNew {
			return fmt.Errorf("%s contains MinIO's data, but %s belongs to an existing Holdfast store; %s", t.dirs[first], dir, importFromDrives)
		}
	}
	if !isNew { // a damaged drive must not prevent a later start
		return nil
	}
	for _, dir := range t.dirs {
		if !miniodisk.IsDrive(dir) {
			t.warnf("%s is not one of MinIO's drives, and is used as an empty drive; check that its disk is mounted", dir)
		} else if err := miniodisk.CheckFormat(dir); errors.Is(err, miniodisk.ErrUnsupported) {
			return fmt.Errorf("%w; import the data from the running MinIO instead (docs/start/migrate.md)", err)
		} else if err != nil {
			t.warnf("MinIO's data on %s is not used: %v", dir, err)
		}
	}
	if len(t.dirs) == 2 && !t.IsCluster {
		return errors.New("two drives are not supported; append an empty third drive to the arguments, or " + importFromDrives)
	}
	return nil
}

const importFromDrives = `copy MinIO's data into a separate store with "holdfast admin import source add NAME --drives DIR"`

// loadSettings sets t.Volume.Settings from a copy on the drives, or else from MinIO's files. A node
// of a cluster cannot read these files yet.
func (t *translation) loadSettings(ctx context.Context, states []driveState) error {
	v, isCurrent := &t.Volume, false
	var copyErr error
	for _, s := range states {
		if s.settings == nil || isCurrent {
			continue
		}
		if _, err := miniodisk.ParseConfig(s.settings, v.MasterKey); err != nil {
			copyErr = err
		} else {
			v.Settings, isCurrent = s.settings, !s.settingsOutdated
		}
	}
	switch {
	case v.Settings == nil && errors.Is(copyErr, miniodisk.ErrMasterKey):
		return copyErr
	case isCurrent || t.IsCluster || len(v.Dirs) == 0:
		v.NeedsSettings = !isCurrent && t.IsCluster
		return nil
	}
	volume, err := v.Open(ctx)
	var stored []byte
	if err == nil {
		stored, err = volume.StoredConfig(ctx)
	}
	if err == nil {
		v.Settings = stored
	} else if v.Settings == nil {
		return fmt.Errorf("cannot read MinIO's stored settings: %w; to start without them, set %s=%s", err, cmdline.EnvName(IgnoreFlag), ignoreAll)
	}
	return nil
}

// checkFirstStart rejects missing drives and a wrong master key before a single server formats its
// drives, because they would determine its scheme and its cluster secret.
func (t *translation) checkFirstStart(ctx context.Context) error {
	volume, err := t.Volume.Open(ctx)
	if err != nil {
		return err
	}
	// The settings are not encrypted if the key was added later. The takeover reports other errors.
	if _, err := volume.Identities(ctx); errors.Is(err, miniodisk.ErrMasterKey) {
		return err
	}
	return nil
}

// applyVolume inspects the drives, and adds MinIO's stored settings to the variables.
func (t *translation) applyVolume(ctx context.Context) (err error) {
	states := inspectDrives(t.dirs)
	if err := t.findVolume(states); err != nil {
		return err
	}
	if text := t.get(masterKeyVariable); text != "" {
		if t.Volume.MasterKey, err = miniodisk.ParseMasterKey(text); err != nil && len(t.Volume.Dirs) > 0 {
			return fmt.Errorf("%s: %w", masterKeyVariable, err)
		}
	}
	if t.Volume.IsNew && !t.IsCluster {
		if err := t.checkFirstStart(ctx); err != nil {
			return err
		}
	}
	if slices.Contains(t.cfg.Ignored, ignoreAll) {
		return nil
	}
	if t.Volume.Settings = t.cfg.Settings; t.Volume.Settings == nil {
		if err := t.loadSettings(ctx, states); err != nil || t.Volume.Settings == nil {
			return err
		}
	}
	return t.addStoredSettings()
}

// SaveSettings writes v.Settings to each formatted data directory that has no current copy. It
// returns an error only if no directory has a copy afterward.
func (v *Volume) SaveSettings(dataDirs []string) error {
	if v.Settings == nil {
		return nil
	}
	settings, errs := v.Settings, make([]error, len(dataDirs))
	hung := wait.ExceptStragglers(len(dataDirs), slowDriveGrace, func(i int) bool {
		if s := inspectDrive(drive.RootDir(dataDirs[i])); !s.native && !s.takenOver {
			errs[i] = fmt.Errorf("%s is not formatted", dataDirs[i])
		} else if s.settingsOutdated || !slices.Equal(s.settings, settings) {
			errs[i] = vfs.ReplaceInExistingDir(vfs.OS{}, dataDirs[i], settingsCopyName, settings)
		}
		return errs[i] == nil
	})
	if len(hung) > 0 || slices.Contains(errs, nil) { // tasks are abandoned only after a success
		return nil
	}
	return errors.Join(errs...)
}
