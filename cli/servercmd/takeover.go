package servercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/cli/miniomode"
	"holdfast/exchange/miniodisk"
	"holdfast/server"
)

// errNewSettings stops a node that has read MinIO's stored settings from the cluster's drives, so
// that it can start again with them.
var errNewSettings = errors.New("MinIO's stored settings change the server's options")

// withStoredSettings calls run. If run returns errNewSettings, it resets the flags to the command
// line, and calls run once more with the settings that were found.
func (f *serverFlags) withStoredSettings(cmd *cobra.Command, run func() error) error {
	initial, changed := *f, map[string]bool{}
	cmd.Flags().Visit(func(flag *pflag.Flag) { changed[flag.Name] = true })
	if err := run(); !errors.Is(err, errNewSettings) {
		return err
	}
	initial.storedSettings = f.minio.Volume.Settings
	*f = initial
	cmd.Flags().VisitAll(func(flag *pflag.Flag) { flag.Changed = changed[flag.Name] })
	return run()
}

func (f *serverFlags) minioConfig(args []string) miniomode.Config {
	return miniomode.Config{
		Args: args, Environ: os.Environ(), Settings: f.storedSettings, Ignored: cmdline.SplitCommaList(f.ignoredSettings...),
		ResolveDrives: func(args []string) []string {
			dirs, _ := resolveDataDirs(slices.Concat(f.data, args)) // f.config reports the error
			return dirs
		},
	}
}

// readStoredSettings returns errNewSettings if the volume's settings change the options.
func (f *serverFlags) readStoredSettings(ctx context.Context, volume *miniodisk.Volume) error {
	stored, err := volume.StoredConfig(ctx)
	v := &f.minio.Volume
	switch {
	case err != nil && v.Settings == nil:
		return fmt.Errorf("cannot read MinIO's stored settings: %w; to start without them, set %s=all", err, cmdline.EnvName(miniomode.IgnoreFlag))
	case err != nil || slices.Equal(stored, v.Settings):
		return nil // the local copy remains in effect
	}
	if v.Settings = stored; len(f.minio.StoredSections) > 0 || v.ChangesOptions(f.minioConfig(nil)) {
		return errNewSettings
	}
	return nil
}

// useMinIODrives moves the data directories on MinIO's drives into their subdirectories.
func (f *serverFlags) useMinIODrives(cfg *server.Config) error {
	if !f.minioMode {
		return miniomode.CheckNoVolume(cfg.Data)
	}
	v := &f.minio.Volume
	cfg.MinIO = server.MinIODrives{Dirs: v.Dirs, MasterKey: v.MasterKey}
	for i, dir := range cfg.Data {
		cfg.Data[i] = v.DataDir(dir)
		if rotational, ok := cfg.Rotational[dir]; ok {
			cfg.Rotational[cfg.Data[i]] = rotational
		}
	}
	for _, dir := range append([]string{cfg.Audit.Dir}, cfg.Metadata...) {
		if v.Contains(dir) {
			return fmt.Errorf("%s is among MinIO's buckets; set --audit-log and --metadata to directories outside its drives", dir)
		}
	}
	return nil
}

// prepareMinIOMode adds the callbacks of MinIO mode to cfg. The returned function must be called
// when the server is ready.
func (f *serverFlags) prepareMinIOMode(cfg *server.Config) (func(server.Ready) error, error) {
	v, log := &f.minio.Volume, cfg.Logger
	if len(f.minio.StoredSections) > 0 {
		log.Info("using MinIO's stored settings", "sections", strings.Join(f.minio.StoredSections, ","))
	}
	if v.NeedsSettings {
		cfg.MinIO.OnVolume = func(ctx context.Context, volume *miniodisk.Volume) error {
			err := f.readStoredSettings(ctx, volume)
			if errors.Is(err, errNewSettings) {
				log.Info("restarting to apply MinIO's stored settings")
			}
			return err
		}
	}
	forgetDirectories, err := func() {}, error(nil)
	if len(v.Dirs) == 0 { // otherwise, the empty directories are MinIO's, and the takeover imports them
		forgetDirectories, err = addBucketDirectories(cfg)
	}
	return func(ready server.Ready) error {
		forgetDirectories()
		if err := v.SaveSettings(cfg.Data); err != nil {
			log.Warn("cannot save a copy of MinIO's stored settings; will retry at the next start", "error", err)
		}
		if stored := f.minio.StoredScheme; ready.Scheme.M < stored.M {
			log.Warn(`MinIO's stored setting "storage_class standard" has more parity than the cluster's scheme`,
				"scheme", ready.Scheme.String(), "advice", "holdfast admin scheme set "+stored.String())
		}
		return nil
	}, err
}
