package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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
	"holdfast/exchange/client"
	"holdfast/identity/policy"
	"holdfast/internal/xmlio"
)

// setting describes how to import one bucket configuration document, identified by its S3
// subresource name.
type setting struct {
	name           string
	permission     string   // permission required to read the setting at the source
	absentCodes    []string // error codes that mean the setting is not configured
	presenceMarker string   // substring that appears in the document only if the setting is configured
	atSwitch       bool     // imported only during the switch
	// holdfastOnly is true if the setting is imported only from Holdfast sources. Other stores
	// either interpret the setting differently, or mistake the request for an object listing.
	holdfastOnly bool
	required     bool // affects how objects are stored, so the import cannot proceed without it
	critical     bool // clients fail or data is exposed without it, so its loss blocks the switch
	// convert adapts a document to this cluster. If nil, the document is used unchanged.
	convert func(ctx context.Context, from *remote, text []byte) (convertedSetting, error)
	// validate checks a document without applying it. If nil, errors are detected only when the
	// document is applied.
	validate func(bucket, text string) error
	// preview replaces validate for a document whose validity depends on this cluster. It may add
	// notes to f.
	preview func(i *Importer, ctx context.Context, from *remote, f *convertedSetting) error
	// normalize converts a document to the form that this cluster stores. If normalize is nil, the
	// document is stored unchanged except for white space.
	normalize func(text string) (string, error)
}

// convertedSetting is a source document adapted to this cluster.
type convertedSetting struct {
	text    []byte         // nil if there is nothing to apply
	absent  bool           // the source confirmed that the setting is not set
	lost    []string       // parts that cannot be imported, with reasons
	notes   []string       // parts that were rewritten
	dialect policy.Dialect // of a bucket policy, if the source has one
}

// withParser returns a copy of s that uses parse to normalize documents. If s.validate is nil, the
// copy also uses parse to validate them.
func withParser[T xmlio.Writable](s setting, parse func(string) (T, error)) setting {
	s.normalize = func(text string) (string, error) {
		w, err := parse(text)
		if err != nil {
			return "", err
		}
		return xmlio.Marshal(w), nil
	}
	if s.validate == nil {
		s.validate = func(_, text string) error {
			_, err := parse(text)
			return err
		}
	}
	return s
}

func objectLockSetting() setting {
	return withParser(setting{name: "object-lock", permission: policy.GetBucketObjectLockConfiguration, absentCodes: []string{"ObjectLockConfigurationNotFoundError"}, required: true}, lock.Parse)
}

// bucketSettings returns the importable settings in the order in which they must be applied.
func bucketSettings() []setting {
	return []setting{
		withParser(setting{name: "versioning", permission: policy.GetBucketVersioning, presenceMarker: "<Status>", required: true, convert: convertVersioning}, versioning.Parse),
		objectLockSetting(),
		withParser(setting{name: "encryption", permission: policy.GetEncryptionConfiguration, absentCodes: []string{"ServerSideEncryptionConfigurationNotFoundError"}, critical: true, convert: convertEncryption}, encryption.Parse),
		withParser(setting{name: "tagging", permission: policy.GetBucketTagging, absentCodes: []string{"NoSuchTagSet", "NoSuchTagSetError"}}, tagging.ParseBucket),
		withParser(setting{name: "cors", permission: policy.GetBucketCORS, absentCodes: []string{"NoSuchCORSConfiguration"}, critical: true}, cors.Parse),
		withParser(setting{name: "requestPayment", permission: policy.GetBucketRequestPayment, presenceMarker: "<Payer>Requester", holdfastOnly: true}, payer.Parse),
		withParser(setting{name: "ownershipControls", permission: policy.GetBucketOwnershipControls, absentCodes: []string{"OwnershipControlsNotFoundError"}, holdfastOnly: true}, acl.ParseOwnership),
		{name: "acl", permission: policy.GetBucketAcl, holdfastOnly: true, convert: convertACL},
		{name: "policy", permission: policy.GetBucketPolicy, absentCodes: []string{"NoSuchBucketPolicy"}, critical: true},
		// Apply this setting after the policy and the ACL, because it prevents a public policy or
		// ACL from being set.
		withParser(setting{name: "publicAccessBlock", permission: policy.GetBucketPublicAccessBlock, absentCodes: []string{"NoSuchPublicAccessBlockConfiguration"}, holdfastOnly: true}, acl.ParsePublicAccessBlock),
		// Lifecycle rules are not imported until clients switch to this cluster. Otherwise this
		// cluster could expire an object before the source does, and the next pass would copy the
		// object again.
		withParser(setting{name: "lifecycle", permission: policy.GetLifecycleConfiguration, absentCodes: []string{"NoSuchLifecycleConfiguration"}, atSwitch: true, convert: convertLifecycle}, lifecycle.Parse),
		// Notification rules refer to targets. If the operator has not defined the targets in this
		// cluster, the status lists the rules as not imported.
		withParser(setting{name: "notification", permission: policy.GetBucketNotification, presenceMarker: "<Event>", atSwitch: true, preview: (*Importer).previewNotification}, notification.ParseRequest),
		// The logging configuration is not imported until clients switch to this cluster. By then,
		// the bucket that receives the logs has been imported, along with its policy.
		withParser(setting{name: "logging", permission: policy.GetBucketLogging, presenceMarker: "<LoggingEnabled>", atSwitch: true}, logging.Parse),
		withParser(setting{name: "replication", permission: policy.GetReplicationConfiguration, absentCodes: []string{"ReplicationConfigurationNotFoundError"}, atSwitch: true, preview: (*Importer).previewReplication}, replication.Parse),
	}
}

// permissionError converts a 403 response to an error that names the missing permission. It returns
// nil for any other error.
func permissionError(err error, permission string) error {
	if client.IsStatus(err, http.StatusForbidden) {
		return fmt.Errorf("the source credentials lack the %s permission: %w", permission, err)
	}
	return nil
}

// isAbsent reports whether a response means that the setting is not configured on the bucket.
func (s *setting) isAbsent(body []byte, err error) bool {
	if errors.Is(err, errSettingAbsent) {
		return true
	}
	// every bucket has an ACL, and the default ACL has a single grant for the owner
	if s.name == "acl" && err == nil {
		return bytes.Count(body, []byte("<Grant>")) < 2
	}
	return err == nil && !bytes.Contains(body, []byte(s.presenceMarker)) || client.IsCode(err, s.absentCodes...)
}

// fetchSetting reads a bucket setting from the source and adapts it to this cluster.
func (r *remote) fetchSetting(ctx context.Context, bucket string, s *setting) (convertedSetting, error) {
	if s.holdfastOnly {
		if c, err := r.detectCluster(ctx); err != nil || !c.isHoldfast {
			return convertedSetting{}, err
		}
	}
	text, header, err := r.GetSetting(ctx, bucket, s.name)
	if refused := permissionError(err, s.permission); refused != nil {
		return convertedSetting{}, refused
	}
	switch {
	case s.isAbsent(text, err):
		return convertedSetting{absent: true}, nil
	// Stores use different error codes for a request that they do not implement, or none.
	case client.IsCode(err, "NotImplemented", "MethodNotAllowed"),
		!s.required && client.IsStatus(err, http.StatusNotImplemented, http.StatusMethodNotAllowed):
		return convertedSetting{}, nil
	case err == nil && s.name == "policy":
		return r.convertPolicy(ctx, bucket, text, policyDialect(header))
	case err == nil && s.convert != nil:
		return s.convert(ctx, r, text)
	}
	return convertedSetting{text: text}, err
}

// addSettingNotes records the parts of a setting that were dropped or rewritten.
func (s *BucketState) addSettingNotes(name string, converted *convertedSetting) {
	for _, text := range converted.lost {
		s.Settings = append(s.Settings, name+": "+text)
	}
	for _, text := range converted.notes {
		s.Notes = append(s.Notes, name+": "+text)
	}
}

// previewSettings reports which settings of a bucket would be dropped or rewritten by an import.
// The blockers are the dropped settings that prevent the switch.
func (i *Importer) previewSettings(ctx context.Context, r *remote, bucket string) (state *BucketState, blockers []string, err error) {
	state = &BucketState{Bucket: bucket}
	var events []byte // the notification rules, which precede the replication rules
	for _, s := range bucketSettings() {
		f, err := r.fetchSetting(ctx, bucket, &s)
		if err != nil && (s.required || errors.Is(err, client.ErrUnavailable)) {
			return state, blockers, fmt.Errorf("reading the %s setting: %w", s.name, err)
		}
		if err == nil && f.text != nil && s.preview != nil {
			switch err = s.preview(i, ctx, r, &f); {
			case err == nil && s.name == "notification":
				events = f.text
			case err == nil && s.name == "replication" && events != nil:
				err = checkCombinedFanOut(events, f.text)
			}
		} else if err == nil && f.text != nil && s.validate != nil {
			if err = s.validate(bucket, string(f.text)); err == nil && s.name == "encryption" {
				err = i.checkMasterKey(ctx, f.text)
			}
		}
		if err != nil && ctx.Err() == nil && (s.required || s.critical) {
			blockers = append(blockers, s.name+": "+err.Error())
		}
		if err != nil {
			f.lost = append(f.lost, err.Error())
		}
		state.addSettingNotes(s.name, &f)
	}
	lost, err := r.checkTagAndLockAccess(ctx, bucket)
	state.Settings = append(state.Settings, lost...)
	return state, blockers, err
}

// checkRequiredSettings returns an error if the versioning or object lock configuration of a source
// bucket cannot be read.
func (r *remote) checkRequiredSettings(ctx context.Context, bucket string) error {
	for _, s := range bucketSettings() {
		if !s.required {
			continue
		}
		if _, err := r.fetchSetting(ctx, bucket, &s); err != nil {
			return fmt.Errorf("reading the %s setting from the source: %w", s.name, err)
		}
	}
	return nil
}
