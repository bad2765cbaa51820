package miniodisk

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

const (
	formatPath = SystemBucket + "/format.json"
	// maxFormat is enough for a pool of 25,000 drives.
	maxFormat = 1 << 20
	// maxSetSize is MinIO's limit on the drives of an erasure set.
	maxSetSize = 16
	// retiredID is the only drive of the additional erasure set that marks a drive as retired.
	retiredID = "retired-by-holdfast"
)

// format is the content of format.json.
type format struct {
	Version string `json:"version"`
	Format  string `json:"format"`
	ID      string `json:"id"`
	XL      struct {
		Version      string     `json:"version"`
		This         string     `json:"this"`
		Sets         [][]string `json:"sets"`
		Distribution string     `json:"distributionAlgo"`
	} `json:"xl"`

	retired       bool
	set, position int // of this drive in XL.Sets
}

// IsDrive reports whether dir has MinIO's format.json, even a retired one.
func IsDrive(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, formatPath))
	return err == nil
}

// CheckFormat returns an error if the format.json in dir cannot be read or is not supported.
func CheckFormat(dir string) error {
	_, err := readFormat(context.Background(), NewDrive(dir))
	return err
}

func readFormat(ctx context.Context, d Drive) (*format, error) {
	content, err := d.ReadAt(ctx, formatPath, 0, maxFormat)
	if err != nil {
		return nil, err
	}
	return parseFormat(d.Name(), content)
}

func parseFormat(drive string, content []byte) (*format, error) {
	f := &format{set: -1}
	switch err := json.Unmarshal(content, f); {
	case err != nil:
		return nil, fmt.Errorf("%w: format.json of %s: %w", ErrCorrupt, drive, err)
	case f.Format == "fs":
		return nil, fmt.Errorf("%w: %s was written in FS mode or by a NAS gateway", ErrUnsupported, drive)
	case f.Format != "xl" && f.Format != "xl-single" || f.Version != "1" || f.XL.Version != "3":
		return nil, fmt.Errorf("%w: format.json of %s has the format %.40q, version %.40q and xl.version %.40q",
			ErrUnsupported, drive, f.Format, f.Version, f.XL.Version)
	}
	if last := len(f.XL.Sets) - 1; last > 0 && slices.Equal(f.XL.Sets[last], []string{retiredID}) {
		f.retired, f.XL.Sets = true, f.XL.Sets[:last]
	}
	for i, set := range f.XL.Sets {
		if len(set) == 0 || len(set) > maxSetSize {
			return nil, fmt.Errorf("%w: format.json of %s has an erasure set of %d drives", ErrCorrupt, drive, len(set))
		}
		if position := slices.Index(set, f.XL.This); position >= 0 {
			f.set, f.position = i, position
		}
	}
	if f.set < 0 {
		return nil, fmt.Errorf("%w: format.json of %s does not assign the drive to an erasure set", ErrCorrupt, drive)
	}
	return f, nil
}

// marshalRetired returns the format with an additional erasure set. MinIO does not start if any
// drive disagrees with its command line about the number of drives. An unknown version would not
// be enough, because MinIO would start without that drive.
func (f format) marshalRetired() ([]byte, error) {
	f.XL.Sets = append(slices.Clip(f.XL.Sets), []string{retiredID})
	return json.Marshal(f)
}
