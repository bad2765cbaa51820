package lock

import (
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const (
	// MaxBytes is the maximum size of a document.
	MaxBytes = 4 << 10

	maxDays  = 36500
	maxYears = 100

	msgPeriod  = "Default retention period must be a positive integer value."
	msgTooLong = "Default retention period is too large."
)

// Mode determines whether a retention setting can be removed before it expires.
type Mode string

// Retention modes. A retention setting with an unknown mode can never be removed.
const (
	NoMode     Mode = ""
	Governance Mode = "GOVERNANCE" // removable with the bypass permission
	Compliance Mode = "COMPLIANCE" // not removable
)

func (m Mode) isValid() bool { return m == Governance || m == Compliance }

// parseMode parses the required Mode element.
func parseMode(f xmlio.Fields) (Mode, error) {
	if !f.Has("Mode") {
		return NoMode, xmlio.Invalid("Mode is required")
	}
	m, err := f.OneOf("Mode", string(Governance), string(Compliance))
	return Mode(m), err
}

// Config is the object lock configuration of a bucket.
type Config struct {
	Default Default // retention for new versions; zero if none
}

// Default is the retention setting for new versions that are uploaded without their own.
type Default struct {
	Mode        Mode
	Days, Years int64 // exactly one is positive
}

// Parse parses and validates an ObjectLockConfiguration document.
func Parse(doc string) (*Config, error) {
	f, err := xmlio.DecodeFields(doc, "ObjectLockConfiguration", MaxBytes, "ObjectLockEnabled", "Rule/?")
	if err != nil {
		return nil, err
	}
	if _, err := f.OneOf("ObjectLockEnabled", "Enabled"); err != nil {
		return nil, err
	}
	c := &Config{}
	for _, rule := range f["Rule"] {
		if c.Default, err = parseDefault(rule); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func parseDefault(rule xmlio.Element) (d Default, err error) {
	f, err := rule.Fields("DefaultRetention/")
	if err != nil {
		return d, err
	}
	if f, err = f["DefaultRetention"][0].Fields("Mode", "Days?", "Years?"); err != nil {
		return d, err
	}
	if d.Mode, err = parseMode(f); err != nil {
		return d, err
	}
	if f.Has("Days") == f.Has("Years") {
		return d, xmlio.Invalid("DefaultRetention must have either Days or Years")
	}
	if d.Days, err = f.Int("Days"); err != nil {
		return d, err
	}
	if d.Years, err = f.Int("Years"); err != nil {
		return d, err
	}
	switch {
	case d.Days+d.Years < 1:
		return d, kind.New(kind.InvalidRetentionPeriod, msgPeriod)
	case d.Days > maxDays || d.Years > maxYears:
		return d, kind.New(kind.InvalidArgument, msgTooLong)
	}
	return d, nil
}

// WriteXML writes the ObjectLockConfiguration document to x.
func (c *Config) WriteXML(x *xmlio.Writer) {
	x.Root("ObjectLockConfiguration")
	x.Elem("ObjectLockEnabled", "Enabled")
	if c.Default.Mode != NoMode {
		x.Open("Rule")
		x.Open("DefaultRetention")
		x.Elem("Mode", string(c.Default.Mode))
		if c.Default.Days > 0 {
			x.Number("Days", c.Default.Days)
		} else {
			x.Number("Years", c.Default.Years)
		}
		x.Close("DefaultRetention")
		x.Close("Rule")
	}
	x.Close("ObjectLockConfiguration")
}

// Retention returns the retention for a new version, or the zero Retention if no default is
// configured. The retention period starts at the later of now and latestObserved, which is the
// highest clock reading seen so far.
func (d Default) Retention(now, latestObserved time.Time) Retention {
	if d.Mode == NoMode {
		return Retention{}
	}
	if latestObserved.After(now) {
		now = latestObserved
	}
	until := now.UTC().AddDate(int(min(d.Years, maxYears)), 0, int(min(d.Days, maxDays)))
	return Retention{Mode: d.Mode, Until: ceilMillisecond(until)}
}
