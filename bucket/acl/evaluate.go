package acl

import (
	"slices"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// Allows reports whether the ACL grants p to the user with the given canonical ID. An empty ID
// means an anonymous user. The owner can always read and write the ACL itself.
//
// If ignorePublic is true, public grants are ignored. It corresponds to the IgnorePublicAcls
// setting of a PublicAccessBlock.
func (l *List) Allows(id string, p Permission, ignorePublic bool) bool {
	if l == nil || !p.isValid() {
		return false
	}
	if id != "" && id == l.Owner.ID && (p == ReadACP || p == WriteACP) {
		return true
	}
	return slices.ContainsFunc(l.Grants, func(g Grant) bool {
		if g.Permission != p && g.Permission != FullControl {
			return false
		}
		switch g.Group {
		case "":
			return id != "" && g.User.ID == id
		case AllUsers:
			return !ignorePublic
		case AuthenticatedUsers:
			return !ignorePublic && id != ""
		}
		return false // for LogDelivery, see AllowsLogDelivery
	})
}

// AllowsLogDelivery reports whether the ACL allows access logs to be written to its bucket.
func (l *List) AllowsLogDelivery() bool {
	grants := func(p Permission) bool {
		return slices.ContainsFunc(l.Grants, func(g Grant) bool {
			return g.Group == LogDelivery && (g.Permission == p || g.Permission == FullControl)
		})
	}
	return l != nil && grants(Write) && grants(ReadACP)
}

// IsPublic reports whether the ACL has a grant to AllUsers or AuthenticatedUsers.
func (l *List) IsPublic() bool {
	return l != nil && slices.ContainsFunc(l.Grants, func(g Grant) bool { return g.Group == AllUsers || g.Group == AuthenticatedUsers })
}

// grantsOnlyOwner reports whether the owner is the only grantee. This must be the case when ACLs
// are disabled.
func (l *List) grantsOnlyOwner() bool {
	return !slices.ContainsFunc(l.Grants, func(g Grant) bool { return g.Group != "" || g.User.ID != l.Owner.ID })
}

// PublicAccessBlock holds settings that restrict public access. They override ACLs and bucket
// policies.
type PublicAccessBlock struct {
	BlockPublicACLs       bool // reject requests that set a public ACL
	IgnorePublicACLs      bool // ignore public grants
	BlockPublicPolicy     bool // reject requests that set a public policy
	RestrictPublicBuckets bool // a public policy grants access only to users in the owner's account
}

// ParsePublicAccessBlock parses a PublicAccessBlockConfiguration document. Omitted settings default
// to false.
func ParsePublicAccessBlock(doc string) (PublicAccessBlock, error) {
	var b PublicAccessBlock
	f, err := xmlio.DecodeFields(doc, "PublicAccessBlockConfiguration", MaxBytes,
		"BlockPublicAcls?", "IgnorePublicAcls?", "BlockPublicPolicy?", "RestrictPublicBuckets?")
	if err != nil {
		return b, err
	}
	for _, one := range b.fields() {
		if *one.value, err = f.Bool(one.name); err != nil {
			return PublicAccessBlock{}, err
		}
	}
	return b, nil
}

type field struct {
	name  string
	value *bool
}

func (b *PublicAccessBlock) fields() []field {
	return []field{{"BlockPublicAcls", &b.BlockPublicACLs}, {"IgnorePublicAcls", &b.IgnorePublicACLs},
		{"BlockPublicPolicy", &b.BlockPublicPolicy}, {"RestrictPublicBuckets", &b.RestrictPublicBuckets}}
}

// WriteXML writes the PublicAccessBlockConfiguration document to x.
func (b PublicAccessBlock) WriteXML(x *xmlio.Writer) {
	x.Root("PublicAccessBlockConfiguration")
	for _, one := range b.fields() {
		x.Boolean(one.name, *one.value)
	}
	x.Close("PublicAccessBlockConfiguration")
}

// CheckACL returns AccessDenied if l is public and public ACLs are blocked.
func (b PublicAccessBlock) CheckACL(l *List) error {
	if b.BlockPublicACLs && l.IsPublic() {
		return kind.New(kind.AccessDenied, "Access Denied")
	}
	return nil
}

// CheckPolicy returns AccessDenied if the new policy is public and public policies are blocked.
func (b PublicAccessBlock) CheckPolicy(isPublic bool) error {
	if b.BlockPublicPolicy && isPublic {
		return kind.New(kind.AccessDenied, "Access Denied")
	}
	return nil
}
