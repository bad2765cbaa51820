package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"holdfast/exchange/client"
	"holdfast/exchange/miniodisk"
	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// errSettingAbsent indicates that MinIO's drives do not hold a bucket setting.
var errSettingAbsent = errors.New("the setting is not configured")

// volumeScheme precedes the deployment ID in the address of a source that consists of drives.
const volumeScheme = "minio-drives:"

// driveSource reads MinIO's drives.
type driveSource struct {
	name   string
	volume *miniodisk.Volume
}

func newDriveRemote(name string, volume *miniodisk.Volume) *remote {
	d := &driveSource{name: name, volume: volume}
	return &remote{backend: d, drives: d, name: name, address: volumeScheme + volume.ID()}
}

// openVolume opens the drives of a source, and checks that they still hold the same deployment.
func (i *Importer) openVolume(ctx context.Context, s *Source, masterKey string) (volume *miniodisk.Volume, err error) {
	var cfg miniodisk.Config
	for _, dir := range s.Drives {
		cfg.Drives = append(cfg.Drives, miniodisk.NewDrive(dir))
	}
	if masterKey != "" {
		if cfg.MasterKey, err = miniodisk.ParseMasterKey(masterKey); err != nil {
			return nil, err
		}
	}
	if s.InPlace {
		volume, err = i.cfg.Takeover.Open(ctx)
	} else {
		volume, err = miniodisk.Open(ctx, cfg)
	}
	if err == nil && s.URL != "" && s.URL != volumeScheme+volume.ID() {
		return nil, fmt.Errorf("they belong to deployment %s instead of %s", volume.ID(), strings.TrimPrefix(s.URL, volumeScheme))
	}
	return volume, err
}

// retryable marks an error so that the import waits, instead of continuing without a setting.
func retryable(err error) error {
	if errors.Is(err, miniodisk.ErrUnavailable) {
		return fmt.Errorf("%w: %w", client.ErrUnavailable, err)
	}
	return err
}

// Close implements backend.
func (*driveSource) Close() {}

func (*driveSource) detectCluster(context.Context) (*clusterInfo, error) { return &clusterInfo{}, nil }

func (d *driveSource) listBuckets(ctx context.Context) (bucketList, error) {
	if err := d.volume.CheckComplete(ctx); err != nil {
		return bucketList{}, retryable(err)
	}
	names, err := d.volume.Buckets(ctx)
	return bucketList{Owner: minioOwnerID, Names: names}, retryable(err)
}

func (d *driveSource) exportMinIOUsers(ctx context.Context) (*minioExport, error) {
	stored, err := d.volume.Identities(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot read MinIO's users: %w", retryable(err))
	}
	e := &minioExport{}
	for name, field := range e.files() {
		if text, ok := stored[name]; ok && json.Unmarshal(text, field) != nil { // the error could quote a secret
			return nil, fmt.Errorf("cannot read MinIO's users: %s is invalid", name)
		}
	}
	return e, nil
}

// GetSetting implements backend.
func (d *driveSource) GetSetting(ctx context.Context, bucket, name string) ([]byte, http.Header, error) {
	s, err := d.volume.BucketSettings(ctx, bucket)
	switch {
	case err != nil:
		return nil, nil, retryable(err)
	case len(s.Documents[name]) == 0:
		return nil, nil, errSettingAbsent
	}
	return s.Documents[name], nil, nil
}

func (d *driveSource) fetchQuota(ctx context.Context, bucket string) (int64, error) {
	s, err := d.volume.BucketSettings(ctx, bucket)
	if err != nil {
		return 0, retryable(err)
	}
	return s.Quota, nil
}

func newKeyHistory(k *miniodisk.Key) keyHistory {
	h := keyHistory{key: k.Name, versions: make([]version, len(k.Versions)), err: k.Err}
	for n, v := range k.Versions {
		h.versions[n] = version{Key: k.Name, Name: v.ID, Marker: v.Marker, Modified: v.Modified, ETag: v.ETag, Size: v.Size, stored: v}
		h.versions[n].assignID()
		if h.err == nil && errors.Is(v.Err, miniodisk.ErrUnsupported) {
			h.err = v.Err
		}
	}
	return h
}

func (d *driveSource) walkKeys(ctx context.Context, bucket, startAfter string, fn func(keyHistory) error) error {
	if err := d.volume.CheckComplete(ctx); err != nil {
		return retryable(err)
	}
	return retryable(d.volume.Walk(ctx, bucket, "", startAfter, func(k *miniodisk.Key) error {
		if len(k.Versions) == 0 && k.Err == nil { // only a stale drive has the key
			return nil
		}
		return fn(newKeyHistory(k))
	}))
}

func (d *driveSource) listKeyVersions(ctx context.Context, bucket, key string) ([]version, error) {
	k, err := d.volume.Lookup(ctx, bucket, key)
	if err != nil {
		return nil, err
	}
	versions := newKeyHistory(k).versions
	slices.Reverse(versions)
	return versions, nil
}

// findVersion returns MinIO's record of v, or an error if its data cannot be read.
func (d *driveSource) findVersion(ctx context.Context, bucket string, v *version) (*miniodisk.Version, error) {
	if v.stored != nil {
		return v.stored, v.stored.Err
	}
	k, err := d.volume.Lookup(ctx, bucket, v.Key)
	if err != nil {
		return nil, err
	}
	for _, stored := range k.Versions {
		if stored.ID == v.Name && stored.ETag == v.ETag && stored.Size == v.Size {
			return stored, stored.Err
		}
	}
	return nil, cmp.Or(k.Err, fmt.Errorf("MinIO's files no longer hold version %s", v.Name))
}

func newDriveAdoption(v *version, stored *miniodisk.Version) *object.Adoption {
	a := &object.Adoption{Key: v.Key, ID: v.ID, Null: v.Null, DeleteMarker: v.Marker, Modified: stored.Modified, ETag: v.ETag, Size: v.Size}
	a.Attributes = parseAttributes(stored.Header)
	a.Tags = stored.Tags
	return a
}

func (d *driveSource) buildStub(_ context.Context, _ string, v *version, _ bool) (*object.Adoption, error) {
	a := newDriveAdoption(v, v.stored)
	a.Origin = &metapb.Origin{Source: d.name, Version: v.Name, Customer: v.stored.Encryption == miniodisk.SSEC}
	return a, nil
}

func (d *driveSource) openVersion(ctx context.Context, bucket string, v *version) (*object.Adoption, func(), error) {
	stored, err := d.findVersion(ctx, bucket, v)
	if err != nil {
		return nil, nil, err
	}
	a := newDriveAdoption(v, stored)
	a.Multipart, a.Checksum, a.SSE, a.VerifyETag = stored.Multipart, storedChecksum(stored), storedSSE(stored), hasMD5ETag(stored)
	switch {
	case needsCustomerKey(stored) && v.customer == nil:
		return nil, nil, errCustomerKeyRequired
	case needsCustomerKey(stored):
		a.Customer = v.customer
	case stored.Encryption == miniodisk.SSEC:
		a.MinIO = &object.MinIOSealed{IV: stored.IV, SealedKey: stored.SealedKey, PartKeys: stored.PartKeys}
	}
	parts := splitParts(stored, object.MaxPutSize)
	if len(parts) > len(stored.Parts) {
		a.Multipart, a.Checksum, a.VerifyETag = true, nil, false
	}
	options := miniodisk.ReadOptions{Customer: a.Customer, Raw: a.MinIO != nil, Parity: miniodisk.ParityIfAvailable}
	if a.VerifyETag {
		options.Parity = miniodisk.NoParity
	}
	for _, p := range parts {
		a.Parts = append(a.Parts, p.adopted(stored, options))
	}
	return a, func() {}, nil
}

// convertedPart is the range of one of MinIO's parts that becomes a part in this cluster.
type convertedPart struct {
	number, index int
	offset, size  int64
}

// splitParts returns the parts that v has after its conversion. MinIO accepts larger parts than S3.
// These are split, and the parts after them are renumbered as far as necessary.
func splitParts(v *miniodisk.Version, maxSize int64) (parts []convertedPart) {
	number := 0
	for index, p := range v.Parts {
		for offset := int64(0); offset < max(p.Size, 1) && len(parts) <= object.MaxParts; offset += maxSize {
			number = max(number+1, p.Number)
			parts = append(parts, convertedPart{number, index, offset, min(maxSize, p.Size-offset)})
		}
	}
	return parts
}

func (p convertedPart) adopted(v *miniodisk.Version, options miniodisk.ReadOptions) object.AdoptedPart {
	isLast := p.offset+p.size == v.Parts[p.index].Size
	if options.Offset = p.offset; options.Raw {
		p.size = v.Parts[p.index].StoredSize
	}
	return object.AdoptedPart{Number: p.number, Open: func(ctx context.Context) (io.ReadCloser, int64, error) {
		body, err := v.OpenPart(ctx, p.index, options)
		if err != nil || isLast {
			return body, p.size, err
		}
		return struct {
			io.Reader
			io.Closer
		}{io.LimitReader(body, p.size), body}, p.size, nil
	}}
}

// needsCustomerKey reports whether v uses SSE-C, and cannot be converted as ciphertext.
func needsCustomerKey(v *miniodisk.Version) bool {
	return v.Encryption == miniodisk.SSEC &&
		(v.Compressed || slices.ContainsFunc(v.Parts, func(p miniodisk.Part) bool { return p.Size > object.MaxPutSize }))
}

// hasMD5ETag reports whether the ETag of v must be the MD5 of its data. The ETags of parts can be
// random, which the ETag of a multipart object does not reveal.
func hasMD5ETag(v *miniodisk.Version) bool {
	return v.Encryption == miniodisk.Plain && !v.Multipart && plainETag.MatchString(v.ETag)
}

func storedSSE(v *miniodisk.Version) seal.SSE {
	if v.Encryption == miniodisk.SSES3 || v.Encryption == miniodisk.SSEKMS {
		return seal.SSE{Method: seal.SSES3}
	}
	return seal.SSE{}
}

// storedChecksum returns the checksum of v, or nil. A composite checksum is unusable without parts.
func storedChecksum(v *miniodisk.Version) *object.ChecksumValue {
	if c := parseChecksum(v.Header); c != nil && (v.Multipart || c.Type != metapb.Checksum_COMPOSITE) {
		return c
	}
	return nil
}
