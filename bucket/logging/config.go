// Package logging parses a bucket's BucketLoggingStatus, which specifies the bucket that receives
// the access logs. It also builds the keys of log objects and formats log lines. The lines use the
// format of AWS server access logs, so that existing tools can read them.
package logging

import (
	"slices"

	"holdfast/bucket/acl"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const (
	// MaxBytes is the maximum size of a document. It is large enough for 100 grants.
	MaxBytes = 128 << 10
	// MaxPrefix is the maximum length in bytes of the log object prefix. The prefix and the
	// generated name must together fit in an object key.
	MaxPrefix = 800
	// maxGrants is the maximum number of grants in TargetGrants. It is one less than acl.MaxGrants,
	// because the ACL of a log object also has a grant for the bucket owner.
	maxGrants = acl.MaxGrants - 1
)

// KeyFormat determines the part of a log object's key that follows the prefix.
type KeyFormat string

// Key formats. Partitioned keys start with the account, region, bucket and date.
const (
	KeyFormatUnset KeyFormat = "" // not specified in the document; same as SimplePrefix
	SimplePrefix   KeyFormat = "Simple"
	DeliveryTime   KeyFormat = "DeliveryTime" // partitioned by the date the log object is written
	EventTime      KeyFormat = "EventTime"    // partitioned by the date of the logged requests
)

// Config specifies where a bucket's access logs are delivered. Logging is disabled if Bucket is
// empty.
type Config struct {
	Bucket, Prefix string
	Names          KeyFormat
	Grants         []acl.Grant // additional grants on log objects, if ACLs are enabled
}

// Parse parses and validates a BucketLoggingStatus document. It does not verify that grantees
// exist.
func Parse(doc string) (*Config, error) {
	f, err := xmlio.DecodeFields(doc, "BucketLoggingStatus", MaxBytes, "LoggingEnabled/?")
	if err != nil || !f.Has("LoggingEnabled") {
		return &Config{}, err
	}
	f, err = f["LoggingEnabled"][0].Fields("TargetBucket", "TargetPrefix", "TargetGrants/?", "TargetObjectKeyFormat/?")
	if err != nil {
		return nil, err
	}
	c := &Config{Bucket: f.TrimmedText("TargetBucket"), Prefix: f.Text("TargetPrefix")}
	switch {
	case c.Bucket == "":
		return nil, xmlio.Invalid("TargetBucket must not be empty")
	case len(c.Prefix) > MaxPrefix:
		return nil, kind.New(kind.InvalidArgument, "TargetPrefix is %d bytes long; the maximum is %d", len(c.Prefix), MaxPrefix)
	}
	if f.Has("TargetGrants") {
		if c.Grants, err = parseGrants(f["TargetGrants"][0]); err != nil {
			return nil, err
		}
	}
	if f.Has("TargetObjectKeyFormat") {
		c.Names, err = parseKeyFormat(f["TargetObjectKeyFormat"][0])
	}
	return c, err
}

func parseGrants(e xmlio.Element) (grants []acl.Grant, err error) {
	f, err := e.Fields("Grant/*")
	if err != nil {
		return nil, err
	}
	if len(f["Grant"]) > maxGrants {
		return nil, xmlio.Invalid("TargetGrants has %d grants; the maximum is %d", len(f["Grant"]), maxGrants)
	}
	for _, one := range f["Grant"] {
		g, err := acl.ParseGrant(one, nil)
		if err != nil {
			return nil, err
		}
		if !slices.Contains([]acl.Permission{acl.FullControl, acl.Read, acl.Write}, g.Permission) {
			return nil, xmlio.Invalid("Permission is %q, must be FULL_CONTROL, READ or WRITE", g.Permission)
		}
		grants = append(grants, g)
	}
	return grants, nil
}

func parseKeyFormat(e xmlio.Element) (KeyFormat, error) {
	f, err := e.Fields("SimplePrefix/?", "PartitionedPrefix/?")
	if err != nil {
		return "", err
	}
	if f.Has("SimplePrefix") == f.Has("PartitionedPrefix") {
		return "", xmlio.Invalid("TargetObjectKeyFormat must have either SimplePrefix or PartitionedPrefix")
	}
	if f.Has("SimplePrefix") {
		_, err = f["SimplePrefix"][0].Fields()
		return SimplePrefix, err
	}
	if f, err = f["PartitionedPrefix"][0].Fields("PartitionDateSource?"); err != nil || !f.Has("PartitionDateSource") {
		return EventTime, err
	}
	source, err := f.OneOf("PartitionDateSource", string(EventTime), string(DeliveryTime))
	return KeyFormat(source), err
}

// WriteXML writes the BucketLoggingStatus document to x.
func (c *Config) WriteXML(x *xmlio.Writer) {
	x.Root("BucketLoggingStatus")
	if c.Bucket != "" {
		x.Open("LoggingEnabled")
		x.Elem("TargetBucket", c.Bucket)
		if len(c.Grants) > 0 {
			x.Open("TargetGrants")
			for i := range c.Grants {
				c.Grants[i].WriteXML(x)
			}
			x.Close("TargetGrants")
		}
		if c.Names != KeyFormatUnset {
			x.Open("TargetObjectKeyFormat")
			if c.Names == SimplePrefix {
				x.Elem("SimplePrefix", "")
			} else {
				x.Open("PartitionedPrefix")
				x.Elem("PartitionDateSource", string(c.Names))
				x.Close("PartitionedPrefix")
			}
			x.Close("TargetObjectKeyFormat")
		}
		x.Elem("TargetPrefix", c.Prefix)
		x.Close("LoggingEnabled")
	}
	x.Close("BucketLoggingStatus")
}
