package lock

import (
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// Retention protects a version until a given time. The zero value means no retention.
type Retention struct {
	Mode  Mode
	Until time.Time // UTC, whole milliseconds
}

// ParseRetention parses a Retention document. An empty document removes the retention.
func ParseRetention(doc string, now time.Time) (Retention, error) {
	f, err := xmlio.DecodeFields(doc, "Retention", MaxBytes, "Mode?", "RetainUntilDate?")
	if err != nil {
		return Retention{}, err
	}
	if len(f) == 0 {
		return Retention{}, nil
	}
	mode, err := parseMode(f)
	if err != nil {
		return Retention{}, err
	}
	until, ok := parseTime(f.TrimmedText("RetainUntilDate"))
	if !ok {
		return Retention{}, xmlio.Invalid("RetainUntilDate is %.64q, must be a timestamp such as 2030-01-31T00:00:00Z", f.TrimmedText("RetainUntilDate"))
	}
	r := Retention{Mode: mode, Until: until}
	return r, r.checkInFuture(now, "RetainUntilDate")
}

// checkInFuture returns an error if the retention period has already ended. argumentName is the
// name of the element or header that supplied the date.
func (r Retention) checkInFuture(now time.Time, argumentName string) error {
	if !r.Until.After(now) {
		return invalidArgumentError(argumentName, r.Date(), "The retain until date must be in the future!")
	}
	return nil
}

func invalidArgumentError(name, value, message string) error {
	return kind.WithDetails(kind.New(kind.InvalidArgument, "%s", message), "ArgumentName", name, "ArgumentValue", value)
}

// parseTime parses an ISO 8601 timestamp and rounds it up to a whole millisecond.
func parseTime(s string) (time.Time, bool) {
	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil {
		return time.Time{}, false
	}
	t = ceilMillisecond(t.UTC())
	return t, t.Year() >= 1970 && t.Year() <= 9999
}

// ceilMillisecond rounds t up to a whole millisecond.
func ceilMillisecond(t time.Time) time.Time {
	if down := t.Truncate(time.Millisecond); down.Before(t) {
		return down.Add(time.Millisecond)
	}
	return t
}

// Date returns Until in the format used in documents and headers.
func (r Retention) Date() string { return r.Until.UTC().Format(xmlio.TimeLayout) }

// WriteXML writes the Retention document to x.
func (r Retention) WriteXML(x *xmlio.Writer) {
	x.Root("Retention")
	if r.Mode != NoMode {
		x.Elem("Mode", string(r.Mode))
		x.Elem("RetainUntilDate", r.Date())
	}
	x.Close("Retention")
}

// Hold is the status of a legal hold.
type Hold bool

// ParseHold parses a LegalHold document.
func ParseHold(doc string) (Hold, error) {
	f, err := xmlio.DecodeFields(doc, "LegalHold", MaxBytes, "Status")
	if err != nil {
		return false, err
	}
	status, err := f.OneOf("Status", "ON", "OFF")
	return status == "ON", err
}

// String returns "ON" or "OFF", as used in documents and headers.
func (h Hold) String() string {
	if h {
		return "ON"
	}
	return "OFF"
}

// WriteXML writes the LegalHold document to x.
func (h Hold) WriteXML(x *xmlio.Writer) {
	x.Root("LegalHold")
	x.Elem("Status", h.String())
	x.Close("LegalHold")
}

const (
	headerMode  = "x-amz-object-lock-mode"
	headerUntil = "x-amz-object-lock-retain-until-date"
)

// Headers holds the object lock headers of an upload: x-amz-object-lock-mode,
// x-amz-object-lock-retain-until-date and x-amz-object-lock-legal-hold. An absent header is an
// empty string.
type Headers struct{ Mode, Until, Hold string }

// IsSet reports whether any lock header is present. If so, the bucket must have object lock enabled
// (see CheckBucket).
func (h Headers) IsSet() bool { return h != Headers{} }

// Parse returns the retention and legal hold that the headers specify.
func (h Headers) Parse(now time.Time) (r Retention, hold Hold, err error) {
	switch h.Hold {
	case "ON":
		hold = true
	case "OFF", "":
	default:
		return r, false, invalidArgumentError("x-amz-object-lock-legal-hold", h.Hold, "Legal Hold must be either of 'ON' or 'OFF'")
	}
	switch {
	case h.Mode == "" && h.Until == "":
		return r, hold, nil
	case h.Mode == "" || h.Until == "":
		missing := headerMode
		if h.Until == "" {
			missing = headerUntil
		}
		return r, false, kind.WithDetails(kind.New(kind.InvalidArgument, "x-amz-object-lock-retain-until-date and x-amz-object-lock-mode must both be supplied"), "ArgumentName", missing)
	case !Mode(h.Mode).isValid():
		return r, false, invalidArgumentError(headerMode, h.Mode, "Unknown wormMode directive.")
	}
	until, ok := parseTime(h.Until)
	if !ok {
		return r, false, invalidArgumentError(headerUntil, h.Until, "The retain until date must be provided in ISO 8601 format")
	}
	r = Retention{Mode(h.Mode), until}
	if err := r.checkInFuture(now, headerUntil); err != nil {
		return Retention{}, false, err
	}
	return r, hold, nil
}
