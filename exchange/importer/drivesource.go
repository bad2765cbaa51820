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
	"sync/atomic"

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

// minCachedVersions is the number of versions from which a key's metadata is cached. Each lookup
// decodes all versions, so converting a long history would otherwise take quadratic time.
const minCachedVersions = 32

// driveSource reads MinIO's drives.
type driveSource struct {
	name   string
	volume *miniodisk.Volume
	recent atomic.Pointer[cachedKey]
}

type cachedKey struct {
	bucket string
	keyHistory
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

func (d *driveSource) lookUpKey(ctx context.Context, bucket, key string) (keyHistory, error) {
	if c := d.recent.Load(); c != nil && c.bucket == bucket && c.key == key {
		return c.keyHistory, nil
	}
	k, err := d.volume.Lookup(ctx, bucket, key)
	if err != nil {
		return keyHistory{}, err
	}
	h := newKeyHistory(k)
	if len(h.versions) >= minCachedVersions && k.Err == nil {
		d.recent.Store(&cachedKey{bucket, h})
	}
	return h, nil
}

func (d *driveSource) listKeyVersions(ctx context.Context, bucket, key string) ([]version, error) {
	h, err := d.lookUpKey(ctx, bucket, key)
	versions := slices.Clone(h.versions)
	slices.Reverse(versions)
	return versions, err
}

// findVersion returns MinIO's record of v, or an error if its data cannot be read.
func (d *driveSource) findVersion(ctx context.Context, bucket string, v *version) (*miniodisk.Version, error) {
	if v.stored != nil {
		return v.stored, v.stored.Err
	}
	h, err := d.lookUpKey(ctx, bucket, v.Key)
	for n := range h.versions {
		if found := &h.versions[n]; found.ID == v.ID && found.ETag == v.ETag && found.Size == v.Size {
			return found.stored, found.stored.Err
		}
	}
	return nil, cmp.Or(err, h.err, fmt.Errorf("MinIO's files no longer hold version %s", v.Name))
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
	options := miniodisk.ReadOptions{Customer: a.Customer, Raw: a.MinIO != nil, Parity: miniodisk.ParityIfAvailable}
	if a.VerifyETag {
		options.Parity = miniodisk.NoParity
	}
	for n, p := range stored.Parts {
		size := p.Size
		if options.Raw {
			size = p.StoredSize
		}
		a.Parts = append(a.Parts, object.AdoptedPart{Number: p.Number, Open: func(ctx context.Context) (io.ReadCloser, int64, error) {
			body, err := stored.OpenPart(ctx, n, options)
			return body, size, err
		}})
	}
	return a, func() {}, nil
}

// needsCustomerKey reports whether v cannot be converted as ciphertext.
func needsCustomerKey(v *miniodisk.Version) bool {
	return v.Encryption == miniodisk.SSEC && v.Compressed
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
