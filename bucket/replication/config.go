// Package replication parses, validates and serializes a bucket's ReplicationConfiguration.
package replication

import (
	"strings"

	"holdfast/bucket/filter"
	"holdfast/internal/xmlio"
)

const (
	// MaxRules is the maximum number of rules, as in S3.
	MaxRules = 1000
	// MaxBytes is the maximum size of a document, as in S3.
	MaxBytes = 2 << 20
)

// Switch is the value of a Status element, or Unset if the element is absent.
type Switch string

// Values of a Status element.
const (
	Unset Switch = ""
	On    Switch = "Enabled"
	Off   Switch = "Disabled"
)

// Config holds the replication rules of a bucket in document order.
type Config struct {
	Role  string // an ARN, stored verbatim
	Rules []Rule
}

// Rule specifies which objects are replicated and to which destination.
type Rule struct {
	ID       string // unique, never empty
	Enabled  bool
	Legacy   bool  // the rule has a Prefix instead of Filter and Priority
	Priority int64 // unique; the highest wins among rules with the same destination
	Filter   filter.Filter

	DeleteMarkers        Switch
	ExistingObjects      Switch
	ReplicaModifications Switch
	KMSEncrypted         Switch // whether SSE-KMS objects are replicated

	Destination Destination
}

// Destination specifies the destination bucket and how replicas are stored in it.
type Destination struct {
	Bucket       string // an ARN
	Account      string
	OwnerChanges bool          // the destination bucket's owner owns the replicas (AccessControlTranslation)
	StorageClass string        // empty to keep the object's storage class
	KeyID        string        // ReplicaKmsKeyID
	Time         TimeThreshold // ReplicationTime
	Metrics      TimeThreshold
}

// TimeThreshold holds a Status element and an optional threshold in minutes.
type TimeThreshold struct {
	Status  Switch
	Minutes int64 // 0 if unset
}

// TargetName returns the name of the replication target, which is given in the account field of the
// destination ARN (arn:aws:s3::TARGET:BUCKET). It returns "" for a standard AWS bucket ARN, in
// which that field is empty.
func (d *Destination) TargetName() string {
	fields := strings.SplitN(d.Bucket, ":", 6)
	if len(fields) != 6 {
		return ""
	}
	return fields[4]
}

// BucketName returns the bucket in the destination ARN
// (arn:partition:service:region:account:bucket), or "" if the ARN is invalid.
func (d *Destination) BucketName() string {
	fields := strings.SplitN(d.Bucket, ":", 6)
	if len(fields) != 6 || fields[0] != "arn" || fields[1] == "" || fields[2] == "" || len(d.Bucket) > maxARN {
		return ""
	}
	name := fields[5]
	if len(name) < 3 || len(name) > 63 || strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' && r != '.'
	}) {
		return ""
	}
	return name
}

// WriteXML writes the ReplicationConfiguration document to x.
func (c *Config) WriteXML(x *xmlio.Writer) {
	x.Root("ReplicationConfiguration")
	x.Elem("Role", c.Role)
	for i := range c.Rules {
		c.Rules[i].WriteXML(x)
	}
	x.Close("ReplicationConfiguration")
}

// WriteXML writes the Rule element to x.
func (r *Rule) WriteXML(x *xmlio.Writer) {
	x.Open("Rule")
	x.ElemIfNotEmpty("ID", r.ID)
	if r.Legacy {
		x.Elem("Prefix", r.Filter.Prefix)
	} else {
		x.Number("Priority", r.Priority)
		r.Filter.WriteXML(x)
	}
	if r.Enabled {
		x.Elem("Status", "Enabled")
	} else {
		x.Elem("Status", "Disabled")
	}
	if r.KMSEncrypted != Unset || r.ReplicaModifications != Unset {
		x.Open("SourceSelectionCriteria")
		writeStatus(x, "SseKmsEncryptedObjects", r.KMSEncrypted)
		writeStatus(x, "ReplicaModifications", r.ReplicaModifications)
		x.Close("SourceSelectionCriteria")
	}
	writeStatus(x, "ExistingObjectReplication", r.ExistingObjects)
	r.Destination.writeXML(x)
	writeStatus(x, "DeleteMarkerReplication", r.DeleteMarkers)
	x.Close("Rule")
}

func writeStatus(x *xmlio.Writer, name string, s Switch) {
	if s != Unset {
		x.Open(name)
		x.Elem("Status", string(s))
		x.Close(name)
	}
}

func (d *Destination) writeXML(x *xmlio.Writer) {
	x.Open("Destination")
	x.Elem("Bucket", d.Bucket)
	x.ElemIfNotEmpty("Account", d.Account)
	x.ElemIfNotEmpty("StorageClass", d.StorageClass)
	if d.OwnerChanges {
		x.Open("AccessControlTranslation")
		x.Elem("Owner", "Destination")
		x.Close("AccessControlTranslation")
	}
	if d.KeyID != "" {
		x.Open("EncryptionConfiguration")
		x.Elem("ReplicaKmsKeyID", d.KeyID)
		x.Close("EncryptionConfiguration")
	}
	d.Time.writeXML(x, "ReplicationTime", "Time")
	d.Metrics.writeXML(x, "Metrics", "EventThreshold")
	x.Close("Destination")
}

func (t TimeThreshold) writeXML(x *xmlio.Writer, name, thresholdElement string) {
	if t.Status == Unset {
		return
	}
	x.Open(name)
	x.Elem("Status", string(t.Status))
	if t.Minutes > 0 {
		x.Open(thresholdElement)
		x.Number("Minutes", t.Minutes)
		x.Close(thresholdElement)
	}
	x.Close(name)
}
