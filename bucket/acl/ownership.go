package acl

import (
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// Ownership determines who owns the objects written to a bucket.
type Ownership string

// Object ownership settings.
const (
	Enforced Ownership = "BucketOwnerEnforced" // the bucket owner owns all objects; ACLs are disabled
	// With Preferred, the bucket owner owns objects that are uploaded with the canned ACL
	// bucket-owner-full-control.
	Preferred Ownership = "BucketOwnerPreferred"
	Writer    Ownership = "ObjectWriter" // the uploader owns the object
)

// IsValid reports whether o is one of the defined settings.
func (o Ownership) IsValid() bool { return o == Enforced || o == Preferred || o == Writer }

// ParseOwnership parses an OwnershipControls document.
func ParseOwnership(doc string) (Ownership, error) {
	f, err := xmlio.DecodeFields(doc, "OwnershipControls", MaxBytes, "Rule/")
	if err != nil {
		return "", err
	}
	if f, err = f["Rule"][0].Fields("ObjectOwnership"); err != nil {
		return "", err
	}
	o := Ownership(f.TrimmedText("ObjectOwnership"))
	if !o.IsValid() {
		return "", xmlio.Malformed()
	}
	return o, nil
}

// ParseOwnershipHeader parses the x-amz-object-ownership header. It returns "" if the header is
// absent.
func ParseOwnershipHeader(header []string) (Ownership, error) {
	if len(header) == 0 {
		return "", nil
	}
	o := Ownership(header[0])
	if !o.IsValid() {
		return "", kind.WithDetails(kind.New(kind.InvalidArgument, "Invalid x-amz-object-ownership header: %s", header[0]), "ArgumentName", "x-amz-object-ownership")
	}
	return o, nil
}

// WriteXML writes the OwnershipControls document to x.
func (o Ownership) WriteXML(x *xmlio.Writer) {
	x.Root("OwnershipControls")
	x.Open("Rule")
	x.Elem("ObjectOwnership", string(o))
	x.Close("Rule")
	x.Close("OwnershipControls")
}

// CheckBucketACL returns an error if ACLs are disabled and l grants access to anyone but the owner.
// The check applies when a bucket is created and when its ownership setting changes.
func (o Ownership) CheckBucketACL(l *List) error {
	if o == Enforced && l != nil && !l.grantsOnlyOwner() {
		return kind.New(kind.BucketACLNotAllowed, "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting")
	}
	return nil
}

// CheckACLsEnabled returns an error if ACLs are disabled. PutBucketAcl and PutObjectAcl must pass
// this check.
func (o Ownership) CheckACLsEnabled() error {
	if o == Enforced {
		return kind.New(kind.ACLNotSupported, "The bucket does not allow ACLs")
	}
	return nil
}

// AnonymousID is the canonical ID that owns objects uploaded anonymously, as on AWS. No caller can
// authenticate with this ID.
const AnonymousID = "65a011a29cdf8ec533ec3d1ccaae921c"

// NewObjectACL returns the ACL for an object that is about to be written. The ACL includes the
// object's owner. If writer.ID is empty, the upload is anonymous.
//
// An empty Ownership is treated as Enforced. A caller that wants a different default must apply
// that default before calling NewObjectACL.
func (o Ownership) NewObjectACL(h Headers, writer, bucketOwner User, dir Directory) (*List, error) {
	if o == Enforced || o == "" {
		l, err := h.ToACL(Object, bucketOwner, bucketOwner, dir)
		if err != nil {
			return nil, err
		}
		if h.IsSet() && h.Canned != cannedBucketOwnerFullControl && !(h.hasGrants() && l.grantsOnlyOwner() && l.Allows(bucketOwner.ID, FullControl, false)) {
			return nil, Enforced.CheckACLsEnabled()
		}
		return Canned("private", Object, bucketOwner, bucketOwner)
	}
	if writer.ID == "" {
		writer = User{ID: AnonymousID}
	}
	if o == Preferred && h.Canned == cannedBucketOwnerFullControl {
		writer = bucketOwner
	}
	return h.ToACL(Object, writer, bucketOwner, dir)
}
