package lifecycle

import (
	"time"

	"holdfast/bucket/filter"
	"holdfast/internal/xmlio"
)

const (
	// MaxRules is the maximum number of rules, as in S3.
	MaxRules = 1000
	// MaxBytes is the maximum size of a document. It allows 1,000 rules of 1 KB each.
	MaxBytes = 1 << 20

	maxID              = 255 // characters
	maxNewerNoncurrent = 100 // limit on NewerNoncurrentVersions
	dateLayout         = "2006-01-02T15:04:05.000Z"
)

// Config holds the lifecycle rules of a bucket in document order.
type Config struct{ Rules []Rule }

// Rule specifies the actions to take on objects that match its filter. A field that holds a number
// of days is unset if it is 0.
type Rule struct {
	ID      string // unique, never empty
	Enabled bool
	Legacy  bool // the rule has a top-level Prefix instead of a Filter
	Filter  filter.Filter

	ExpireDays int64
	ExpireDate time.Time // midnight UTC; zero if unset
	Markers    MarkerPolicy

	NoncurrentDays  int64
	NewerNoncurrent int64 // noncurrent versions to keep regardless of age; 0 if unset
	AbortDays       int64 // days from the start of a multipart upload
}

// MarkerPolicy specifies how a rule handles expired delete markers. A delete marker is expired if
// it is the only remaining version of its key.
type MarkerPolicy uint8

// Values of ExpiredObjectDeleteMarker: absent, false and true.
const (
	MarkersUnset MarkerPolicy = iota
	MarkersKeep
	MarkersRemove
)

// WriteXML writes the LifecycleConfiguration document to x.
func (c *Config) WriteXML(x *xmlio.Writer) {
	x.Root("LifecycleConfiguration")
	for i := range c.Rules {
		c.Rules[i].WriteXML(x)
	}
	x.Close("LifecycleConfiguration")
}

// WriteXML writes the Rule element to x.
func (r *Rule) WriteXML(x *xmlio.Writer) {
	x.Open("Rule")
	x.ElemIfNotEmpty("ID", r.ID)
	if r.Legacy {
		x.Elem("Prefix", r.Filter.Prefix)
	} else {
		r.Filter.WriteXML(x)
	}
	if r.Enabled {
		x.Elem("Status", "Enabled")
	} else {
		x.Elem("Status", "Disabled")
	}
	r.writeExpiration(x)
	if r.NoncurrentDays > 0 {
		x.Open("NoncurrentVersionExpiration")
		if r.NewerNoncurrent > 0 {
			x.Number("NewerNoncurrentVersions", r.NewerNoncurrent)
		}
		x.Number("NoncurrentDays", r.NoncurrentDays)
		x.Close("NoncurrentVersionExpiration")
	}
	if r.AbortDays > 0 {
		x.Open("AbortIncompleteMultipartUpload")
		x.Number("DaysAfterInitiation", r.AbortDays)
		x.Close("AbortIncompleteMultipartUpload")
	}
	x.Close("Rule")
}

func (r *Rule) writeExpiration(x *xmlio.Writer) {
	if r.ExpireDays == 0 && r.ExpireDate.IsZero() && r.Markers == MarkersUnset {
		return
	}
	x.Open("Expiration")
	switch {
	case r.ExpireDays > 0:
		x.Number("Days", r.ExpireDays)
	case !r.ExpireDate.IsZero():
		x.Elem("Date", r.ExpireDate.Format(dateLayout))
	default:
		x.Boolean("ExpiredObjectDeleteMarker", r.Markers == MarkersRemove)
	}
	x.Close("Expiration")
}
