package miniodisk

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// BucketSettings holds the configuration of a bucket.
type BucketSettings struct {
	// Documents holds the settings that exist, by S3 subresource, such as "versioning".
	Documents map[string][]byte
	Quota     int64     // in bytes; 0 if there is none
	Created   time.Time // zero if unknown
}

// settingFields maps the fields of a bucket's metadata to S3 subresources.
var settingFields = map[string]string{
	"PolicyConfigJSON": "policy", "VersioningConfigXML": "versioning", "ObjectLockConfigXML": "object-lock",
	"LifecycleConfigXML": "lifecycle", "EncryptionConfigXML": "encryption", "TaggingConfigXML": "tagging",
	"NotificationConfigXML": "notification", "ReplicationConfigXML": "replication",
}

// BucketSettings returns the configuration of a bucket. A bucket that was created as a plain
// directory has none.
func (v *Volume) BucketSettings(ctx context.Context, bucket string) (*BucketSettings, error) {
	content, err := v.ReadSystemObject(ctx, "buckets/"+bucket+"/.metadata.bin")
	if errors.Is(err, fs.ErrNotExist) {
		return &BucketSettings{}, nil
	} else if err != nil {
		return nil, err
	}
	s, err := parseBucketSettings(content)
	if err != nil {
		return nil, fmt.Errorf("miniodisk: read the settings of bucket %s: %w", bucket, err)
	}
	return s, nil
}

func parseBucketSettings(content []byte) (*BucketSettings, error) {
	rest, ok := bytes.CutPrefix(content, []byte{1, 0, 1, 0})
	if !ok {
		return nil, fmt.Errorf("%w: version %.4x", ErrUnsupported, content)
	}
	s, d := &BucketSettings{Documents: map[string][]byte{}}, decoder{rest: rest}
	var quota struct {
		Size, Quota int64
		QuotaType   string
	}
	locked := false
	for field := range d.fields() {
		switch name := string(field); {
		case name == "Created":
			s.Created = decode(&d, msgp.ReadTimeBytes).UTC()
		case name == "LockEnabled": // set only by old releases
			locked = decode(&d, msgp.ReadBoolBytes)
		case name == "QuotaConfigJSON":
			if text := d.bytes(); len(text) > 0 {
				d.err = json.Unmarshal(text, &quota)
			}
		case name == "BucketTargetsConfigJSON" || !strings.HasSuffix(name, "ConfigXML") && !strings.HasSuffix(name, "ConfigJSON"):
			d.skip()
		default:
			if text := d.bytes(); len(text) > 0 && settingFields[name] == "" {
				return nil, fmt.Errorf("%w: unknown setting %.60q", ErrUnsupported, name)
			} else if len(text) > 0 {
				s.Documents[settingFields[name]] = text
			}
		}
	}
	if d.err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, d.err)
	}
	if s.Quota = cmp.Or(quota.Size, quota.Quota); s.Quota != 0 && cmp.Or(quota.QuotaType, "hard") != "hard" {
		return nil, fmt.Errorf("%w: quota type %.20q", ErrUnsupported, quota.QuotaType)
	}
	if locked && s.Documents["object-lock"] == nil {
		s.Documents["object-lock"] = []byte("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	}
	if s.Documents["object-lock"] != nil && s.Documents["versioning"] == nil {
		s.Documents["versioning"] = []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	}
	return s, nil
}
