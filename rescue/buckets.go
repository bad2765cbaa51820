package rescue

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/internal/vfs"
	"holdfast/proto/metapb"
)

// BucketsName is the file with the settings of all buckets, beside the list.
const BucketsName = "buckets.json"

// Bucket is one in that file. Its JSON is documented in docs/rescue.md.
type Bucket struct {
	Name       string            `json:"name"`
	Versioning string            `json:"versioning,omitempty"` // ENABLED or SUSPENDED
	ObjectLock bool              `json:"object_lock,omitempty"`
	Settings   map[string]string `json:"settings,omitempty"` // by name, as they are stored: most in S3's XML
}

func bucketOf(b *metapb.Bucket) Bucket {
	out := Bucket{Name: b.Name, ObjectLock: b.ObjectLock}
	if b.Versioning != metapb.Versioning_UNVERSIONED {
		out.Versioning = b.Versioning.String()
	}
	for name, value := range b.Documents {
		if out.Settings == nil {
			out.Settings = map[string]string{}
		}
		out.Settings[name] = string(value)
	}
	return out
}

func (b *Bucket) record() *metapb.Bucket {
	return &metapb.Bucket{Name: b.Name, ObjectLock: b.ObjectLock, Versioning: metapb.Versioning(metapb.Versioning_value[b.Versioning])}
}

// saveBuckets writes the settings of the buckets whose records are there.
func saveBuckets(dir string, all map[string]*metapb.Bucket) error {
	if len(all) == 0 { // an earlier run may have known them
		return nil
	}
	var list []Bucket
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, bucketOf(all[name]))
	}
	text, err := json.MarshalIndent(list, "", "\t")
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(vfs.OS{}, dir, BucketsName, append(text, '\n'))
}

// loadBuckets reads them. A bucket that is not in the file has versions if one of its own is not the null version.
func loadBuckets(dir string) (map[string]*metapb.Bucket, error) {
	all := map[string]*metapb.Bucket{}
	text, err := os.ReadFile(filepath.Join(dir, BucketsName))
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	var list []Bucket
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	for i := range list {
		all[list[i].Name] = list[i].record()
	}
	return all, err
}

// unnamed is a bucket without a record.
func unnamed(name string) *metapb.Bucket {
	return &metapb.Bucket{Name: name, Versioning: metapb.Versioning_ENABLED, ObjectLock: strings.HasPrefix(name, madeUp)}
}
