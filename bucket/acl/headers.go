package acl

import (
	"cmp"
	"strings"

	"holdfast/internal/kind"
)

// Target is the type of resource that an ACL applies to.
type Target uint8

// Resource types that have an ACL.
const (
	Bucket Target = iota
	Object
)

// Headers holds the ACL headers of a request. An absent header is an empty string.
type Headers struct {
	Canned                                      string // x-amz-acl
	Read, Write, ReadACP, WriteACP, FullControl string // x-amz-grant-read, -write, -read-acp, -write-acp, -full-control
}

// IsSet reports whether any ACL header is present.
func (h Headers) IsSet() bool { return h != Headers{} }

func (h Headers) hasGrants() bool { return h.IsSet() && h != (Headers{Canned: h.Canned}) }

// ToACL builds the ACL that the headers specify. If no header is present, it returns the canned ACL
// "private". owner is the user who will own the bucket or object. bucketOwner is used only if the
// target is an object.
func (h Headers) ToACL(target Target, owner, bucketOwner User, dir Directory) (*List, error) {
	if !h.hasGrants() {
		return Canned(cmp.Or(h.Canned, "private"), target, owner, bucketOwner)
	}
	if h.Canned != "" {
		return nil, kind.New(kind.InvalidRequest, "Specifying both Canned ACLs and Header Grants is not allowed")
	}
	l := &List{Owner: owner}
	for _, one := range []struct {
		name, header string
		permission   Permission
	}{{"read", h.Read, Read}, {"write", h.Write, Write}, {"read-acp", h.ReadACP, ReadACP}, {"write-acp", h.WriteACP, WriteACP}, {"full-control", h.FullControl, FullControl}} {
		if one.header == "" {
			continue
		}
		for entry := range strings.SplitSeq(one.header, ",") {
			if len(l.Grants) == MaxGrants {
				return nil, kind.New(kind.InvalidArgument, "An ACL cannot have more than %d grants", MaxGrants)
			}
			g, err := parseGrantee("x-amz-grant-"+one.name, entry, dir)
			if err != nil {
				return nil, err
			}
			g.Permission = one.permission
			l.Grants = append(l.Grants, g)
		}
	}
	l.Grants = sortGroupsFirst(l.Grants)
	return l, nil
}

// parseGrantee parses a grantee of the form id="…", uri="…" or emailAddress="…". The quotes are
// optional.
func parseGrantee(header, entry string, dir Directory) (g Grant, err error) {
	key, value, ok := strings.Cut(entry, "=")
	value = strings.TrimSpace(value)
	if n := len(value); n >= 2 && value[0] == '"' && value[n-1] == '"' {
		value = value[1 : n-1]
	}
	if !ok || strings.Contains(value, `"`) {
		return g, invalidGranteeError(header, entry)
	}
	switch strings.ToLower(strings.TrimSpace(key)) {
	case "id":
		g.User, err = resolveID(User{ID: value}, dir, "id")
	case "uri":
		if g.Group = value; !isGroup(value) {
			err = invalidGroupError("uri", value)
		}
	case "emailaddress":
		g.User, err = resolveEmail(value, dir)
	default:
		err = invalidGranteeError(header, entry)
	}
	return g, err
}

func invalidGranteeError(header, entry string) error {
	return invalidArgumentError(header, entry, "Argument format not recognized")
}

// Canned returns the canned ACL with the given name. The ACL "aws-exec-read" is the same as
// "private", because Holdfast has no Amazon EC2 service to grant access to.
func Canned(name string, target Target, owner, bucketOwner User) (*List, error) {
	l := &List{Owner: owner}
	group := func(uri string, all ...Permission) {
		for _, p := range all {
			l.Grants = append(l.Grants, Grant{Group: uri, Permission: p})
		}
	}
	userGrants := []Grant{{User: owner, Permission: FullControl}}
	// grantBucketOwner does nothing if the target is a bucket, or if the bucket owner also owns the
	// object.
	grantBucketOwner := func(p Permission) {
		if target == Object && bucketOwner.ID != owner.ID {
			userGrants = append(userGrants, Grant{User: bucketOwner, Permission: p})
		}
	}
	switch name {
	case "private", "aws-exec-read":
	case "public-read":
		group(AllUsers, Read)
	case "public-read-write":
		group(AllUsers, Read, Write)
	case "authenticated-read":
		group(AuthenticatedUsers, Read)
	case "bucket-owner-read":
		grantBucketOwner(Read)
	case cannedBucketOwnerFullControl:
		grantBucketOwner(FullControl)
	case "log-delivery-write":
		if target != Bucket {
			return nil, invalidCannedError(name)
		}
		group(LogDelivery, Write, ReadACP)
	default:
		return nil, invalidCannedError(name)
	}
	l.Grants = append(l.Grants, userGrants...)
	return l, nil
}

const cannedBucketOwnerFullControl = "bucket-owner-full-control"

func invalidCannedError(name string) error {
	return invalidArgumentError("x-amz-acl", name, "The canned ACL (x-amz-acl) is not valid")
}

// CheckHeadersOrBody returns an error unless the request specifies the ACL in exactly one way: in
// headers or in the body.
func (h Headers) CheckHeadersOrBody(hasBody bool) error {
	switch {
	case hasBody && h.IsSet():
		return kind.New(kind.UnexpectedContent, "This request does not support content")
	case !hasBody && !h.IsSet():
		return kind.New(kind.MissingSecurityHeader, "Your request was missing a required header")
	}
	return nil
}
