package acl

import (
	"slices"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const (
	// MaxGrants is the maximum number of grants in an ACL, as in S3.
	MaxGrants = 100
	// MaxBytes is the maximum size of a document.
	MaxBytes = 128 << 10
)

// Permission is the type of access that a grant allows.
type Permission string

// Permissions defined by S3.
const (
	Read        Permission = "READ"
	Write       Permission = "WRITE"
	ReadACP     Permission = "READ_ACP"
	WriteACP    Permission = "WRITE_ACP"
	FullControl Permission = "FULL_CONTROL"
)

func (p Permission) isValid() bool {
	return slices.Contains([]Permission{Read, Write, ReadACP, WriteACP, FullControl}, p)
}

// URIs of the predefined groups that can be grantees.
const (
	AllUsers           = "http://acs.amazonaws.com/groups/global/AllUsers"
	AuthenticatedUsers = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"
	LogDelivery        = "http://acs.amazonaws.com/groups/s3/LogDelivery"
)

func isGroup(uri string) bool {
	return uri == AllUsers || uri == AuthenticatedUsers || uri == LogDelivery
}

// User identifies a user by canonical ID. Name is an optional display name.
type User struct{ ID, Name string }

// Directory looks up users while an ACL document or header is parsed.
type Directory interface {
	// ByID returns the user with the given canonical ID.
	ByID(id string) (User, bool)
	// ByEmail returns the user with the given email address.
	ByEmail(email string) (User, bool)
}

// Grant gives a permission to a user or a group. If Group is set, it holds the URI of the group
// that receives the permission.
type Grant struct {
	User       User
	Group      string
	Permission Permission
}

// List is the access control list of a bucket or object. Grants to groups come before grants to
// users. Apart from that, grants keep their original order.
type List struct {
	Owner  User
	Grants []Grant
}

// sortGroupsFirst moves grants to groups ahead of grants to users. The s3-tests suite expects this
// order.
func sortGroupsFirst(grants []Grant) []Grant {
	slices.SortStableFunc(grants, func(a, b Grant) int {
		switch {
		case a.Group != "" && b.Group == "":
			return -1
		case a.Group == "" && b.Group != "":
			return 1
		}
		return 0
	})
	return grants
}

// Add adds grants to the ACL, keeping group grants first.
func (l *List) Add(grants ...Grant) { l.Grants = sortGroupsFirst(append(l.Grants, grants...)) }

// Parse parses an AccessControlPolicy document. If dir is nil, IDs are not verified and email
// addresses are rejected. Pass nil when parsing a stored document.
func Parse(doc string, dir Directory) (*List, error) {
	f, err := xmlio.DecodeFields(doc, "AccessControlPolicy", MaxBytes, "Owner/", "AccessControlList/")
	if err != nil {
		return nil, malformedError()
	}
	owner, err := f["Owner"][0].Fields("ID", "DisplayName?")
	if err != nil {
		return nil, malformedError()
	}
	list, err := f["AccessControlList"][0].Fields("Grant/*")
	if err != nil || len(list["Grant"]) > MaxGrants {
		return nil, malformedError()
	}
	l := &List{Owner: User{owner.Text("ID"), owner.Text("DisplayName")}}
	if l.Owner, err = resolveID(l.Owner, dir, elementID); err != nil {
		return nil, err
	}
	for _, e := range list["Grant"] {
		g, err := ParseGrant(e, dir)
		if err != nil {
			return nil, err
		}
		l.Grants = append(l.Grants, g)
	}
	l.Grants = sortGroupsFirst(l.Grants)
	return l, nil
}

// ParseGrant parses a Grant element. A nil dir has the same meaning as in Parse.
func ParseGrant(e xmlio.Element, dir Directory) (g Grant, err error) {
	f, err := e.Fields("Grantee/", "Permission")
	if err != nil {
		return g, malformedError()
	}
	g.Permission = Permission(f.TrimmedText("Permission"))
	if !g.Permission.isValid() {
		return g, malformedError()
	}
	grantee := f["Grantee"][0]
	switch grantee.Attr("type") {
	case "CanonicalUser":
		if f, err = grantee.Fields("ID", "DisplayName?"); err != nil {
			return g, malformedError()
		}
		g.User, err = resolveID(User{f.Text("ID"), f.Text("DisplayName")}, dir, elementID)
	case "Group":
		if f, err = grantee.Fields("URI"); err != nil {
			return g, malformedError()
		}
		if g.Group = f.TrimmedText("URI"); !isGroup(g.Group) {
			err = invalidGroupError("Group/URI", g.Group)
		}
	case "AmazonCustomerByEmail":
		if f, err = grantee.Fields("EmailAddress", "DisplayName?"); err != nil {
			return g, malformedError()
		}
		g.User, err = resolveEmail(f.TrimmedText("EmailAddress"), dir)
	default:
		err = malformedError()
	}
	return g, err
}

// elementID is the ArgumentName that an error reports when a document has an invalid user ID.
const elementID = "CanonicalUser/ID"

// resolveID returns the user that dir lists under u.ID. The display name that the client sent is
// ignored. If dir is nil, resolveID returns u unchanged. Any error includes argumentName.
func resolveID(u User, dir Directory, argumentName string) (User, error) {
	if u.ID == "" {
		return User{}, invalidArgumentError(argumentName, u.ID, "Invalid id")
	}
	if dir == nil {
		return u, nil
	}
	known, ok := dir.ByID(u.ID)
	if !ok {
		return User{}, invalidArgumentError(argumentName, u.ID, "Invalid id")
	}
	return known, nil
}

func resolveEmail(email string, dir Directory) (User, error) {
	if dir != nil && email != "" {
		if u, ok := dir.ByEmail(email); ok {
			return u, nil
		}
	}
	return User{}, kind.New(kind.UnresolvableGrant, "The email address you provided does not match any account on record.")
}

func malformedError() error {
	return kind.New(kind.MalformedACL, "The XML you provided was not well-formed or did not validate against our published schema")
}

// invalidArgumentError returns an InvalidArgument error with the ArgumentName and ArgumentValue
// details that AWS includes.
func invalidArgumentError(name, value, message string) error {
	return kind.WithDetails(kind.New(kind.InvalidArgument, "%s", message), "ArgumentName", name, "ArgumentValue", value)
}

func invalidGroupError(argumentName, uri string) error {
	return invalidArgumentError(argumentName, uri, "Invalid group uri")
}

// CheckOwner returns AccessDenied if the owner in the ACL is not the given owner. Ownership of a
// bucket or object cannot be transferred.
func (l *List) CheckOwner(owner User) error {
	if l.Owner.ID != owner.ID {
		return kind.New(kind.AccessDenied, "Access Denied")
	}
	return nil
}

// WriteXML writes the AccessControlPolicy document to x.
func (l *List) WriteXML(x *xmlio.Writer) {
	x.Root("AccessControlPolicy")
	x.Open("Owner")
	l.Owner.writeXML(x)
	x.Close("Owner")
	x.Open("AccessControlList")
	for i := range l.Grants {
		l.Grants[i].WriteXML(x)
	}
	x.Close("AccessControlList")
	x.Close("AccessControlPolicy")
}

// WriteXML writes the Grant element to x.
func (g *Grant) WriteXML(x *xmlio.Writer) {
	x.Open("Grant")
	if g.Group != "" {
		x.Open(granteeTag + `"Group"`)
		x.Elem("URI", g.Group)
	} else {
		x.Open(granteeTag + `"CanonicalUser"`)
		g.User.writeXML(x)
	}
	x.Close("Grantee")
	x.Elem("Permission", string(g.Permission))
	x.Close("Grant")
}

const granteeTag = `Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type=`

func (u User) writeXML(x *xmlio.Writer) {
	x.Elem("ID", u.ID)
	x.ElemIfNotEmpty("DisplayName", u.Name)
}
