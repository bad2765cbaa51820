package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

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
	name  string
	right string   // needed to read it at the source
	none  []string // error codes meaning that it is not set
	has   string   // substring that a non-empty configuration contains
	last  bool     // imported only during the switch
	ours  bool     // imported only from Holdfast; other stores interpret it differently or return a listing
	vital bool     // affects how objects are stored, so the import cannot proceed without it
	// convert adapts a document to this cluster. If nil, the document is used unchanged.
	fit func(ctx context.Context, from *remote, text []byte) (fitted, error)
	// validate checks a document in advance. If nil, errors surface when the document is applied.
	check func(bucket, text string) error
	// normalize formats a document as this cluster stores it. If nil, the document is stored as
	// sent, apart from white space.
	spell func(text string) (string, error)
}

// convertedSetting is a source document adapted to this cluster.
type fitted struct {
	text  []byte   // nil if there is nothing to apply
	none  bool     // the source confirmed that the setting is not set
	lost  []string // parts that cannot be imported, with reasons
	notes []string // parts that were rewritten
}

// withParser returns s with normalize and, unless already set, validate derived from parse.
func parsed[T xmlio.Writable](s setting, parse func(string) (T, error)) setting {
	s.spell = func(text string) (string, error) {
		w, err := parse(text)
		if err != nil {
			return "", err
		}
		return xmlio.Document(w), nil
	}
	if s.check == nil {
		s.check = func(_, text string) error {
			_, err := parse(text)
			return err
		}
	}
	return s
}

func objectLock() setting {
	return parsed(setting{name: "object-lock", right: policy.GetBucketObjectLockConfiguration, none: []string{"ObjectLockConfigurationNotFoundError"}, vital: true}, lock.Parse)
}

// bucketSettings returns the importable settings in the order in which they must be applied.
func settings() []setting {
	needsTarget := func(string, string) error {
		return errors.New("these rules are imported only if you define targets with the same names before the switch: holdfast admin target add")
	}
	return []setting{
		parsed(setting{name: "versioning", right: policy.GetBucketVersioning, has: "<Status>", vital: true}, versioning.Parse),
		objectLock(),
		parsed(setting{name: "encryption", right: policy.GetEncryptionConfiguration, none: []string{"ServerSideEncryptionConfigurationNotFoundError"}}, encryption.Parse),
		parsed(setting{name: "tagging", right: policy.GetBucketTagging, none: []string{"NoSuchTagSet", "NoSuchTagSetError"}}, tagging.ParseBucket),
		parsed(setting{name: "cors", right: policy.GetBucketCORS, none: []string{"NoSuchCORSConfiguration"}}, cors.Parse),
		parsed(setting{name: "requestPayment", right: policy.GetBucketRequestPayment, has: "<Payer>Requester", ours: true}, payer.Parse),
		parsed(setting{name: "ownershipControls", right: policy.GetBucketOwnershipControls, none: []string{"OwnershipControlsNotFoundError"}, ours: true}, acl.ParseOwnership),
		{name: "acl", right: policy.GetBucketAcl, ours: true, fit: fitList},
		{name: "policy", right: policy.GetBucketPolicy, none: []string{"NoSuchBucketPolicy"}, fit: fitPolicy, check: checkPolicy},
		// This setting rejects new public policies and ACLs, so it must be applied after them.
		parsed(setting{name: "publicAccessBlock", right: policy.GetBucketPublicAccessBlock, none: []string{"NoSuchPublicAccessBlockConfiguration"}, ours: true}, acl.ParsePublicAccessBlock),
		// Before the switch, the two sides would expire objects at different times, and each pass
		// would restore those that the source still has.
		parsed(setting{name: "lifecycle", right: policy.GetLifecycleConfiguration, none: []string{"NoSuchLifecycleConfiguration"}, last: true, fit: fitLifecycle}, lifecycle.Parse),
		// These rules refer to targets. If the operator has not defined them in this cluster, the
		// status lists the rules as not imported.
		parsed(setting{name: "notification", right: policy.GetBucketNotification, has: "<Event>", last: true, check: needsTarget}, notification.Parse),
		// By the time of the switch, the log bucket and its policy exist if they are part of the
		// import.
		parsed(setting{name: "logging", right: policy.GetBucketLogging, has: "<LoggingEnabled>", last: true}, logging.Parse),
		parsed(setting{name: "replication", right: policy.GetReplicationConfiguration, none: []string{"ReplicationConfigurationNotFoundError"}, last: true, check: needsTarget}, replication.Parse),
	}
}

func fitPolicy(ctx context.Context, from *remote, text []byte) (fitted, error) {
	if is, err := from.isMinIO(ctx); err != nil || !is {
		if err == nil {
			text, err = from.renumbered(ctx, text)
		}
		return fitted{text: text}, err
	}
	t := translate(text, true)
	return fitted{text: []byte(t.text), notes: t.notes()}, nil
}

func checkPolicy(bucket, text string) error {
	_, err := policy.Compile([]byte(text), policy.Rules{Kind: policy.Bucket, Bucket: bucket, Strict: true})
	return err
}

// permissionError returns an error naming the missing permission if err is a 403 response, and nil
// otherwise.
func lacks(err error, right string) error {
	var refused *client.Error
	if errors.As(err, &refused) && refused.Status == http.StatusForbidden {
		return fmt.Errorf("the source credentials lack the permission %s (%w)", right, err)
	}
	return nil
}

// isAbsent reports whether a response means that the setting is not configured on the bucket.
func (s *setting) absent(text []byte, err error) bool {
	if s.name == "acl" && err == nil { // every bucket has an ACL, and a single grant is the owner's default
		return bytes.Count(text, []byte("<Grant>")) < 2
	}
	return err == nil && !bytes.Contains(text, []byte(s.has)) || client.IsCode(err, s.none...)
}

// fetchSetting reads a bucket setting from the source and adapts it to this cluster.
func (r *remote) setting(ctx context.Context, bucket string, s *setting) (fitted, error) {
	if s.ours {
		if c, err := r.cluster(ctx); err != nil || !c.is {
			return fitted{}, err
		}
	}
	text, err := r.Document(ctx, http.MethodGet, bucket, "", url.Values{s.name: {""}}, nil)
	if refused := lacks(err, s.right); refused != nil {
		return fitted{}, refused
	}
	switch {
	case s.absent(text, err):
		return fitted{none: true}, nil
	case client.IsCode(err, "NotImplemented", "MethodNotAllowed"):
		return fitted{}, nil
	case err == nil && s.fit != nil:
		return s.fit(ctx, r, text)
	}
	return fitted{text: text}, err
}

// addSettingNotes records the parts of a setting that were dropped or rewritten.
func (m *Moved) add(name string, f *fitted) {
	for _, text := range f.lost {
		m.Settings = append(m.Settings, name+": "+text)
	}
	for _, text := range f.notes {
		m.Notes = append(m.Notes, name+": "+text)
	}
}

// previewSettings reports which settings of a bucket would be dropped or rewritten by an import.
func (r *remote) foresee(ctx context.Context, bucket string) (*Moved, error) {
	m := &Moved{Bucket: bucket}
	for _, s := range settings() {
		f, err := r.setting(ctx, bucket, &s)
		if err != nil && (s.vital || errors.Is(err, client.ErrAway)) {
			return m, fmt.Errorf("read %s setting: %w", s.name, err)
		}
		if err == nil && f.text != nil && s.check != nil {
			err = s.check(bucket, string(f.text))
		}
		if err != nil {
			f.lost = append(f.lost, err.Error())
		}
		m.add(s.name, &f)
	}
	lost, err := r.showsAll(ctx, bucket)
	m.Settings = append(m.Settings, lost...)
	return m, err
}

// checkRequiredSettings returns an error if the versioning or object lock configuration of a source
// bucket cannot be read.
func (r *remote) keeps(ctx context.Context, bucket string) error {
	for _, s := range settings() {
		if !s.vital {
			continue
		}
		if _, err := r.setting(ctx, bucket, &s); err != nil {
			return fmt.Errorf("read %s setting from the source: %w", s.name, err)
		}
	}
	return nil
}
