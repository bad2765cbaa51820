package s3

import (
	"net/http"

	"holdfast/bucket/acl"
	"holdfast/bucket/cors"
	"holdfast/bucket/encryption"
	"holdfast/bucket/lifecycle"
	"holdfast/bucket/lock"
	"holdfast/bucket/logging"
	"holdfast/bucket/notification"
	"holdfast/bucket/payer"
	"holdfast/bucket/replication"
	"holdfast/bucket/tagging"
	"holdfast/bucket/versioning"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// setting describes a bucket sub-resource that is stored as a document. All settings share the same
// handlers: PUT validates the document and stores its canonical form, GET returns it, and DELETE
// removes it.
type setting struct {
	limit    int // maximum document size in bytes
	parse    func(doc string) (xmlio.Writable, error)
	checksum checksumMode
	missing  kind.Kind // error for GET if nothing is stored
	status   int       // status of a successful PUT; 0 means 200

	// The remaining fields are optional hooks.

	// defaultValue returns the response to GET if nothing is stored.
	defaultValue func(b *object.BucketInfo) (xmlio.Writable, error)
	// onPut validates a new document against the bucket, and may add further changes to the update.
	onPut func(c *call, b *object.BucketInfo, value xmlio.Writable, change *object.BucketChange) error
}

// Setting names, which are used for both the sub-resource and the stored document.
const (
	settingACL        = "acl"
	settingCORS       = "cors"
	settingEncryption = "encryption"
	settingLifecycle  = "lifecycle"
	// settingMinTransitionSize stores a non-default value of headerMinTransitionSize.
	settingMinTransitionSize = "lifecycle-least-transition"
	settingLock              = "object-lock"
	settingLogging           = object.DocumentLogging
	settingNotification      = object.DocumentEvents
	settingOwnership         = "ownershipControls"
	settingPolicy            = "policy"
	// settingPolicyBindsRoot is present if the bucket policy also applies to the owner's root user.
	settingPolicyBindsRoot = "policy-binds-root"
	settingPayer           = "requestPayment"
	settingPublicAccess    = "publicAccessBlock"
	settingReplication     = "replication"
	settingTagging         = "tagging"
	settingVersioning      = "versioning"
	// settingNoMFADelete is present if the last VersioningConfiguration explicitly disabled MFA
	// delete.
	settingNoMFADelete = "versioning-no-mfa-delete"
)

// settings maps each setting name to its definition. A setting requires Content-MD5 or a checksum
// if AWS requires it for that setting.
var settings = map[string]setting{
	settingCORS:         {limit: cors.MaxBytes, parse: asWritableParser(cors.Parse), checksum: checksumRequired, missing: kind.NoCORS},
	settingEncryption:   {limit: encryption.MaxBytes, parse: asWritableParser(encryption.Parse), missing: kind.NoBucketEncryption, onPut: preserveSSECBlock},
	settingLifecycle:    {limit: lifecycle.MaxBytes, parse: asWritableParser(lifecycle.Parse), checksum: checksumRequired, missing: kind.NoLifecycle, onPut: onPutLifecycle},
	settingOwnership:    {limit: acl.MaxBytes, parse: asWritableParser(acl.ParseOwnership), missing: kind.NoOwnershipControls, onPut: checkOwnership},
	settingPublicAccess: {limit: acl.MaxBytes, parse: asWritableParser(acl.ParsePublicAccessBlock), missing: kind.NoPublicAccessBlock},
	settingReplication:  {limit: replication.MaxBytes, parse: asWritableParser(replication.Parse), missing: kind.NoReplication, onPut: onPutReplication},
	settingTagging:      {limit: tagging.MaxBytes, parse: asWritableParser(tagging.ParseBucket), missing: kind.NoTagSet, status: http.StatusNoContent, onPut: removeEmptyTagSet},
	settingPayer:        {limit: payer.MaxBytes, parse: asWritableParser(payer.Parse), defaultValue: defaultPayer},
	settingLock:         {limit: lock.MaxBytes, parse: asWritableParser(lock.Parse), checksum: checksumRequired, defaultValue: defaultLockConfig, onPut: onPutLockConfig},
	settingLogging:      {limit: logging.MaxBytes, parse: asWritableParser(logging.Parse), defaultValue: defaultLogging, onPut: onPutLogging},
	settingNotification: {limit: notification.MaxBytes, parse: asWritableParser(notification.Parse), defaultValue: defaultNotification, onPut: onPutNotification},
	settingVersioning:   {limit: versioning.MaxBytes, parse: asWritableParser(versioning.Parse), defaultValue: currentVersioning, onPut: onPutVersioning},
}

// asWritableParser converts the Parse function of a bucket settings package to the type that
// setting.parse requires.
func asWritableParser[T xmlio.Writable](parse func(string) (T, error)) func(string) (xmlio.Writable, error) {
	return func(doc string) (xmlio.Writable, error) { return parse(doc) }
}

// getSetting returns the GET handler for the named setting.
func getSetting(name string) func(*call) error {
	return func(c *call) error {
		b, err := c.bucketInfo()
		if err != nil {
			return err
		}
		doc, s := b.Documents[name], settings[name]
		switch {
		case len(doc) > 0:
		case s.defaultValue == nil:
			return standardError(s.missing)
		default:
			w, err := s.defaultValue(b)
			if err != nil {
				return err
			}
			doc = []byte(xmlio.Marshal(w))
		}
		c.sendDocument(doc)
		return nil
	}
}

func putSetting(name string) func(*call) error {
	return func(c *call) error {
		s := settings[name]
		text, err := c.readBody(int64(s.limit), s.checksum)
		if err != nil {
			return err
		}
		w, err := s.parse(text)
		if err != nil {
			return err
		}
		change := object.BucketChange{Documents: map[string][]byte{name: []byte(xmlio.Marshal(w))}}
		if s.onPut != nil {
			b, err := c.bucketInfo()
			if err != nil {
				return err
			}
			if err := s.onPut(c, b, w, &change); err != nil {
				return err
			}
		}
		if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, change); err != nil {
			return err
		}
		c.sendEmpty(max(s.status, http.StatusOK))
		return nil
	}
}

func deleteSetting(name string) func(*call) error {
	return func(c *call) error {
		if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, object.BucketChange{Documents: map[string][]byte{name: nil}}); err != nil {
			return err
		}
		c.sendEmpty(http.StatusNoContent)
		return nil
	}
}

// removeEmptyTagSet deletes the tagging document if the new tag set is empty.
func removeEmptyTagSet(_ *call, _ *object.BucketInfo, value xmlio.Writable, change *object.BucketChange) error {
	if len(value.(tagging.Set)) == 0 {
		change.Documents[settingTagging] = nil
	}
	return nil
}

func defaultPayer(*object.BucketInfo) (xmlio.Writable, error) { return payer.BucketOwner, nil }
