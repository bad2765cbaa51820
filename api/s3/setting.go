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
	limit   int // maximum document size in bytes
	parse   func(doc string) (xmlio.Writable, error)
	about   claims
	missing kind.Kind // error for GET if nothing is stored
	status  int       // status of a successful PUT; 0 means 200

	// The remaining fields are optional hooks.

	// defaultValue returns the response to GET if nothing is stored.
	show func(b *object.BucketInfo) (xmlio.Writable, error)
	// onPut validates a new document against the bucket, and may add further changes to the update.
	change func(c *call, b *object.BucketInfo, w xmlio.Writable, to *object.BucketChange) error
}

// Setting names, which are used for both the sub-resource and the stored document.
const (
	settingACL        = "acl"
	settingCORS       = "cors"
	settingEncryption = "encryption"
	settingLifecycle  = "lifecycle"
	// settingMinTransitionSize stores a non-default value of headerMinTransitionSize.
	settingLeastTransition = "lifecycle-least-transition"
	settingLock            = "object-lock"
	settingLogging         = object.DocumentLogging
	settingNotification    = object.DocumentEvents
	settingOwnership       = "ownershipControls"
	settingPolicy          = "policy"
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

// settings maps names to settings. Content-MD5 or a checksum is required wherever AWS requires it.
var settings = map[string]setting{
	settingCORS:         {limit: cors.MaxBytes, parse: parsed(cors.Parse), about: claimsRequired, missing: kind.NoCORS},
	settingEncryption:   {limit: encryption.MaxBytes, parse: parsed(encryption.Parse), missing: kind.NoBucketEncryption, change: keepBlock},
	settingLifecycle:    {limit: lifecycle.MaxBytes, parse: parsed(lifecycle.Parse), about: claimsRequired, missing: kind.NoLifecycle, change: changeLifecycle},
	settingOwnership:    {limit: acl.MaxBytes, parse: parsed(acl.ParseOwnership), missing: kind.NoOwnershipControls, change: checkOwnership},
	settingPublicAccess: {limit: acl.MaxBytes, parse: parsed(acl.ParsePublicAccessBlock), missing: kind.NoPublicAccessBlock},
	settingReplication:  {limit: replication.MaxBytes, parse: parsed(replication.Parse), missing: kind.NoReplication, change: changeReplication},
	settingTagging:      {limit: tagging.MaxBytes, parse: parsed(tagging.ParseBucket), missing: kind.NoTagSet, status: http.StatusNoContent, change: dropNoTags},
	settingPayer:        {limit: payer.MaxBytes, parse: parsed(payer.Parse), show: showPayer},
	settingLock:         {limit: lock.MaxBytes, parse: parsed(lock.Parse), about: claimsRequired, show: showLock, change: changeLock},
	settingLogging:      {limit: logging.MaxBytes, parse: parsed(logging.Parse), show: showLogging, change: changeLogging},
	settingNotification: {limit: notification.MaxBytes, parse: parsed(notification.Parse), show: showNotification, change: changeNotification},
	settingVersioning:   {limit: versioning.MaxBytes, parse: parsed(versioning.Parse), show: showVersioning, change: changeVersioning},
}

// asWritableParser adapts the Parse function of a bucket/ package to the type of setting.parse.
func parsed[T xmlio.Writable](parse func(string) (T, error)) func(string) (xmlio.Writable, error) {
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
		case s.show == nil:
			return plain(s.missing)
		default:
			w, err := s.show(b)
			if err != nil {
				return err
			}
			doc = []byte(xmlio.Document(w))
		}
		c.sendDocument(doc)
		return nil
	}
}

func putSetting(name string) func(*call) error {
	return func(c *call) error {
		s := settings[name]
		text, err := c.readBody(int64(s.limit), s.about)
		if err != nil {
			return err
		}
		w, err := s.parse(text)
		if err != nil {
			return err
		}
		to := object.BucketChange{Documents: map[string][]byte{name: []byte(xmlio.Document(w))}}
		if s.change != nil {
			b, err := c.bucketInfo()
			if err != nil {
				return err
			}
			if err := s.change(c, b, w, &to); err != nil {
				return err
			}
		}
		if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, to); err != nil {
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
func dropNoTags(_ *call, _ *object.BucketInfo, w xmlio.Writable, to *object.BucketChange) error {
	if len(w.(tagging.Set)) == 0 {
		to.Documents[settingTagging] = nil
	}
	return nil
}

func showPayer(*object.BucketInfo) (xmlio.Writable, error) { return payer.BucketOwner, nil }
