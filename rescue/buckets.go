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

// BucketsFileName is the name of the file that holds the settings of all buckets. It is stored next
// to the version list.
const BucketsFileName = "buckets.json"

// Bucket is an entry in the buckets file. Its JSON form is documented in docs/recover/rescue.md.
type Bucket struct {
	Name       string            `json:"name"`
	Versioning string            `json:"versioning,omitempty"` // ENABLED or SUSPENDED
	ObjectLock bool              `json:"object_lock,omitempty"`
	Settings   map[string]string `json:"settings,omitempty"` // stored documents by name, mostly S3 XML
}

func bucketFromProto(b *metapb.Bucket) Bucket {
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

func (b *Bucket) toProto() *metapb.Bucket {
	return &metapb.Bucket{Name: b.Name, ObjectLock: b.ObjectLock, Versioning: metapb.Versioning(metapb.Versioning_value[b.Versioning])}
}

// saveBuckets writes the settings of all known buckets to the buckets file in dir.
func saveBuckets(dir string, buckets map[string]*metapb.Bucket) error {
	if len(buckets) == 0 { // keep the file from an earlier run, if any
		return nil
	}
	var list []Bucket
	for _, name := range slices.Sorted(maps.Keys(buckets)) {
		list = append(list, bucketFromProto(buckets[name]))
	}
	text, err := json.MarshalIndent(list, "", "\t")
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(vfs.OS{}, dir, BucketsFileName, append(text, '\n'))
}

// loadBuckets reads the buckets file in dir. It returns an empty map if the file does not exist.
func loadBuckets(dir string) (map[string]*metapb.Bucket, error) {
	all := map[string]*metapb.Bucket{}
	text, err := os.ReadFile(filepath.Join(dir, BucketsFileName))
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	var list []Bucket
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	for i := range list {
		all[list[i].Name] = list[i].toProto()
	}
	return all, err
}

// placeholderBucket returns default settings for a bucket whose metadata is lost.
func placeholderBucket(name string) *metapb.Bucket {
	return &metapb.Bucket{Name: name, Versioning: metapb.Versioning_ENABLED, ObjectLock: strings.HasPrefix(name, placeholderPrefix)}
}
