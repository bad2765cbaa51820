package replication

import (
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"holdfast/bucket/filter"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const (
	maxID  = 255  // characters
	maxARN = 2048 // bytes, for role and key ARNs

	// minioARNPrefix is the prefix of destination ARNs created by MinIO clients:
	// arn:minio:replication:REGION:TARGET:BUCKET.
	minioARNPrefix = "arn:minio:replication:"
)

func invalidRoleError() error {
	return kind.New(kind.InvalidArgument, "Invalid Role specified in replication configuration")
}

// Parse parses and validates a ReplicationConfiguration document. If a rule has no ID, Parse
// derives one from the rule's content.
func Parse(doc string) (*Config, error) {
	f, err := xmlio.DecodeFields(doc, "ReplicationConfiguration", MaxBytes, "Role", "Rule/+")
	if err != nil {
		return nil, err
	}
	c := &Config{Role: f.TrimmedText("Role")}
	switch {
	case len(f["Rule"]) > MaxRules:
		return nil, invalidRequestError("The number of replication rules must not exceed the allowed limit of %d rules.", MaxRules)
	case !strings.HasPrefix(c.Role, "arn:") && c.Role != "" || len(c.Role) > maxARN:
		return nil, invalidRoleError()
	}
	for _, e := range f["Rule"] {
		r, err := parseRule(e)
		if err != nil {
			return nil, err
		}
		if c.Role == "" && !strings.HasPrefix(r.Destination.Bucket, minioARNPrefix) { // MinIO's clients send no role
			return nil, invalidRoleError()
		}
		c.Rules = append(c.Rules, r)
	}
	return c, c.validate()
}

// validate checks that the rules do not conflict with each other. It also generates an ID for each
// rule that has none.
func (c *Config) validate() error {
	ids, priorities := make(map[string]bool), make(map[int64]bool)
	for i := range c.Rules {
		r := &c.Rules[i]
		switch {
		case r.Legacy != c.Rules[0].Legacy:
			return invalidRequestError("All rules in the replication configuration must use the same schema version: either Filter and Priority, or Prefix only.")
		case r.ID != "" && ids[r.ID]:
			return kind.New(kind.InvalidArgument, "Rule Id must be unique. Found same Id for more than one rule")
		case !r.Legacy && priorities[r.Priority]:
			return invalidRequestError("Found duplicate priority %d in the replication configuration. Priority must be unique.", r.Priority)
		case r.Legacy && r.Destination.Bucket != c.Rules[0].Destination.Bucket:
			return invalidRequestError("The destination bucket must be same for all rules")
		}
		ids[r.ID], priorities[r.Priority] = true, true
	}
	if err := c.checkOverlappingPrefixes(); err != nil {
		return err
	}
	for i := range c.Rules {
		if r := &c.Rules[i]; r.ID == "" {
			r.ID = filter.RuleID(r, ids)
		}
	}
	return nil
}

// checkOverlappingPrefixes returns an error if the prefix of one legacy rule starts with the prefix
// of another. Legacy rules have no priority that could resolve such a conflict. The prefixes are
// sorted first, so only adjacent ones need to be compared.
func (c *Config) checkOverlappingPrefixes() error {
	if !c.Rules[0].Legacy {
		return nil
	}
	var prefixes []string
	for i := range c.Rules {
		prefixes = append(prefixes, c.Rules[i].Filter.Prefix)
	}
	slices.Sort(prefixes)
	for i := 1; i < len(prefixes); i++ {
		if a, b := prefixes[i-1], prefixes[i]; strings.HasPrefix(b, a) {
			return invalidRequestError("Found overlapping prefixes '%s' and '%s'", a, b)
		}
	}
	return nil
}

func parseRule(e xmlio.Element) (r Rule, err error) {
	f, err := e.Fields("ID?", "Priority?", "Prefix?", "Filter/?", "Status", "SourceSelectionCriteria/?",
		"ExistingObjectReplication/?", "Destination/", "DeleteMarkerReplication/?", "DeleteReplication/?")
	if err != nil {
		return r, err
	}
	r.ID = f.Text("ID")
	if utf8.RuneCountInString(r.ID) > maxID {
		return r, kind.New(kind.InvalidArgument, "The maximum value for ID is %d characters", maxID)
	}
	on, err := parseSwitch(f)
	if err != nil {
		return r, err
	}
	r.Enabled = on == On
	if err := r.parseFilter(f); err != nil {
		return r, err
	}
	if r.DeleteMarkers, err = parseStatus(f, "DeleteMarkerReplication"); err != nil {
		return r, err
	}
	// "mc replicate add" enables DeleteReplication by default. Holdfast never replicates the
	// deletion of a specific version, so it validates the element and then ignores it.
	if _, err := parseStatus(f, "DeleteReplication"); err != nil {
		return r, err
	}
	if r.ExistingObjects, err = parseStatus(f, "ExistingObjectReplication"); err != nil {
		return r, err
	}
	for _, e := range f["SourceSelectionCriteria"] {
		if err := r.parseSourceSelection(e); err != nil {
			return r, err
		}
	}
	if r.Destination, err = parseDestination(f["Destination"][0]); err != nil {
		return r, err
	}
	return r, r.validate(f)
}

// parseFilter parses either a Filter element with its Priority, or an optional legacy Prefix.
func (r *Rule) parseFilter(f xmlio.Fields) (err error) {
	if r.Legacy = !f.Has("Filter"); r.Legacy {
		r.Filter, err = filter.FromPrefix(f.Text("Prefix"))
		return err
	}
	if f.Has("Prefix") {
		return xmlio.Invalid("Rule cannot have both Filter and the legacy Prefix")
	}
	if r.Filter, err = filter.Parse(f["Filter"][0], false); err != nil {
		return err
	}
	if r.Priority, err = f.Int("Priority"); err == nil && (r.Priority < 0 || r.Priority > math.MaxInt32) {
		err = xmlio.Invalid("Priority must be between 0 and %[2]d, got %[1]d", r.Priority, math.MaxInt32)
	}
	return err
}

func (r *Rule) validate(f xmlio.Fields) error {
	const version = " for this version of Cross Region Replication configuration schema. Please refer to S3 Developer Guide for more information."
	switch {
	case r.Legacy && (f.Has("Priority") || f.Has("DeleteMarkerReplication")):
		return invalidRequestError("Priority and DeleteMarkerReplication cannot be specified%s", version)
	case !r.Legacy && !f.Has("Priority"):
		return invalidRequestError("Priority must be specified%s", version)
	case !r.Legacy && r.DeleteMarkers == Unset:
		return invalidRequestError("DeleteMarkerReplication must be specified%s", version)
	case r.DeleteMarkers == On && len(r.Filter.Tags) > 0:
		return invalidRequestError("Delete marker replication is not supported if any Tag filter is specified. Please refer to S3 Developer Guide for more information.")
	case r.KMSEncrypted == On && r.Destination.KeyID == "":
		return invalidRequestError("EncryptionConfiguration must be specified if SseKmsEncryptedObjects tag is enabled")
	case r.KMSEncrypted != On && r.Destination.KeyID != "":
		return invalidRequestError("SseKmsEncryptedObjects must be enabled if EncryptionConfiguration is present")
	}
	return nil
}

func (r *Rule) parseSourceSelection(e xmlio.Element) error {
	f, err := e.Fields("SseKmsEncryptedObjects/?", "ReplicaModifications/?")
	if err != nil {
		return err
	}
	if r.KMSEncrypted, err = parseStatus(f, "SseKmsEncryptedObjects"); err != nil {
		return err
	}
	r.ReplicaModifications, err = parseStatus(f, "ReplicaModifications")
	return err
}

func parseSwitch(f xmlio.Fields) (Switch, error) {
	s, err := f.OneOf("Status", string(On), string(Off))
	return Switch(s), err
}

// parseStatus parses an element that contains only a Status. It returns Unset if the element is
// absent or its Status is empty. MinIO clients send empty Status elements.
func parseStatus(f xmlio.Fields, name string) (Switch, error) {
	if !f.Has(name) {
		return Unset, nil
	}
	f, err := f[name][0].Fields("Status")
	if err != nil || f.TrimmedText("Status") == "" {
		return Unset, err
	}
	return parseSwitch(f)
}

func parseDestination(e xmlio.Element) (d Destination, err error) {
	f, err := e.Fields("Bucket", "Account?", "StorageClass?", "AccessControlTranslation/?", "EncryptionConfiguration/?", "ReplicationTime/?", "Metrics/?")
	if err != nil {
		return d, err
	}
	d = Destination{Bucket: f.TrimmedText("Bucket"), Account: f.TrimmedText("Account"), StorageClass: f.TrimmedText("StorageClass")}
	if d.BucketName() == "" {
		return d, kind.New(kind.InvalidArgument, "Invalid bucket ARN")
	}
	if _, err := f.OneOf("StorageClass", "STANDARD", "REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER", "DEEP_ARCHIVE", "GLACIER_IR", ""); err != nil {
		return d, err
	}
	for _, e := range f["AccessControlTranslation"] {
		owner, err := e.Fields("Owner")
		if err == nil {
			_, err = owner.OneOf("Owner", "Destination")
		}
		switch {
		case err != nil:
			return d, err
		case d.Account == "":
			return d, invalidRequestError("Account must be specified if AccessControlTranslation is present")
		}
		d.OwnerChanges = true
	}
	for _, e := range f["EncryptionConfiguration"] {
		key, err := e.Fields("ReplicaKmsKeyID")
		if err != nil {
			return d, err
		}
		if d.KeyID = key.TrimmedText("ReplicaKmsKeyID"); d.KeyID == "" || len(d.KeyID) > maxARN {
			return d, kind.New(kind.InvalidArgument, "Invalid ReplicaKmsKeyID ARN")
		}
	}
	if d.Time, err = parseTimeThreshold(f, "ReplicationTime", "Time"); err != nil {
		return d, err
	}
	d.Metrics, err = parseTimeThreshold(f, "Metrics", "EventThreshold")
	return d, err
}

func parseTimeThreshold(f xmlio.Fields, name, thresholdElement string) (t TimeThreshold, err error) {
	if !f.Has(name) {
		return t, nil
	}
	if f, err = f[name][0].Fields("Status", thresholdElement+"/?"); err != nil {
		return t, err
	}
	if t.Status, err = parseSwitch(f); err != nil || !f.Has(thresholdElement) {
		return t, err
	}
	if f, err = f[thresholdElement][0].Fields("Minutes"); err != nil {
		return t, err
	}
	if t.Minutes, err = f.Int("Minutes"); err == nil && t.Minutes != 15 {
		err = kind.New(kind.InvalidArgument, "%s must be 15 minutes", thresholdElement)
	}
	return t, err
}

func invalidRequestError(format string, args ...any) error {
	return kind.New(kind.InvalidRequest, format, args...)
}
