// Package versioning parses a bucket's VersioningConfiguration.
package versioning

import (
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// MaxBytes is the maximum size of a document.
const MaxBytes = 4 << 10

// State is the versioning state of a bucket.
type State string

// Versioning states. A bucket starts as Unset and can never return to that state.
const (
	Unset     State = ""
	Enabled   State = "Enabled"
	Suspended State = "Suspended"
)

// Config is the versioning configuration of a bucket.
type Config struct {
	State State
	// NoMFADelete is set if the document explicitly disabled MFA Delete. The feature is always off,
	// but tools that send the MfaDelete element expect it to be returned when they read the
	// configuration.
	NoMFADelete bool
}

// Parse parses a VersioningConfiguration document. It accepts MfaDelete only with the value
// Disabled.
func Parse(doc string) (Config, error) {
	f, err := xmlio.DecodeFields(doc, "VersioningConfiguration", MaxBytes, "Status?", "MfaDelete?", "ExcludedPrefixes/*", "ExcludeFolders?")
	if err == nil {
		err = rejectExclusions(f)
	}
	if err != nil {
		return Config{}, err
	}
	mfa, err := f.OneOf("MfaDelete", "Enabled", mfaDisabled, "")
	switch {
	case err != nil:
		return Config{}, err
	case mfa == "Enabled":
		return Config{}, kind.New(kind.NotImplemented, "MFA delete is not implemented")
	}
	if !f.Has("Status") {
		return Config{}, kind.New(kind.IllegalVersioning, "The Versioning element must be specified")
	}
	s, err := f.OneOf("Status", string(Enabled), string(Suspended))
	if err != nil {
		return Config{}, err
	}
	return Config{State(s), mfa == mfaDisabled}, nil
}

// rejectExclusions returns an error if the document uses MinIO's options to exclude keys from
// versioning.
func rejectExclusions(f xmlio.Fields) error {
	switch folders, err := f.Bool("ExcludeFolders"); {
	case err != nil:
		return err
	case f.Has("ExcludedPrefixes"):
		return kind.New(kind.NotImplemented, "Holdfast does not implement MinIO's ExcludedPrefixes (mc --excluded-prefixes). Enable versioning "+
			`for the whole bucket, and expire the old versions with "mc ilm rule add --prefix PREFIX --noncurrent-expire-days 1 --expire-delete-marker".`)
	case folders:
		return kind.New(kind.NotImplemented, "Holdfast does not implement MinIO's ExcludeFolders (mc --exclude-folders). Enable versioning "+
			`for the whole bucket, and expire the old versions of empty objects with "mc ilm rule add --size-lt 1 --noncurrent-expire-days 1".`)
	}
	return nil
}

const mfaDisabled = "Disabled"

// CheckAllowedWithLock returns an error if s is not an allowed state for a bucket that has object
// lock enabled.
func (s State) CheckAllowedWithLock() error {
	if s != Enabled {
		return kind.New(kind.InvalidBucketState, "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed.")
	}
	return nil
}

// WriteXML writes the VersioningConfiguration document to x. The document is empty if the state is
// Unset.
func (c Config) WriteXML(x *xmlio.Writer) {
	x.Root("VersioningConfiguration")
	x.ElemIfNotEmpty("Status", string(c.State))
	if c.NoMFADelete {
		x.Elem("MfaDelete", mfaDisabled)
	}
	x.Close("VersioningConfiguration")
}
