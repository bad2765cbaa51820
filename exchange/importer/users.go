package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
)

// Users stores users, groups, policies and access keys. It is implemented by *access.Store.
type Users interface {
	First() access.Account
	Create(ctx context.Context, e access.Entity) (*access.Entity, error)
	CreatePolicy(ctx context.Context, m access.Managed, doc string) (*access.Managed, error)
	PolicyByName(ctx context.Context, account, name string) (*access.Managed, error)
	Attach(ctx context.Context, account string, k access.Kind, name, arn string) error
	Join(ctx context.Context, account, group, user string) error
	CreateKey(ctx context.Context, account, user string, given *access.GivenKey, expires time.Time) (*access.Key, sigv4.Credentials, error)
	Get(ctx context.Context, account string, k access.Kind, name string) (*access.Entity, error)
	Keys(ctx context.Context, account, user string) ([]*access.Key, error)
	Members(ctx context.Context, g *access.Entity) ([]*access.Entity, error)
	Lookup(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error)
	Import(ctx context.Context, key *access.Importer, sealed []byte, o access.ImportOptions) (*access.Imported, error)
	Strangers(ctx context.Context, key *access.Importer, sealed []byte, named []policy.Named) ([]string, error)
}

// ImportedUsers summarizes the result of ImportUsers.
type ImportedUsers struct {
	Accounts   int      `json:"accounts,omitempty"` // accounts, roles and providers come only from Holdfast sources
	Roles      int      `json:"roles,omitempty"`
	Providers  int      `json:"identity_providers,omitempty"`
	Policies   int      `json:"policies"`
	Users      int      `json:"users"`
	Groups     int      `json:"groups"`
	AccessKeys int      `json:"access_keys"`
	Kept       int      `json:"kept"` // entities that already existed and were left unchanged
	Notes      []string `json:"notes"`
}

// ImportUsers imports users, groups, policies and access keys from a Holdfast or MinIO source.
// Existing users and policies are kept, and no user gets more permissions than at the source.
//
// If root is not empty, it names the local user that receives the access keys of the source's root.
// For MinIO, it must be the name of the source's root user.
func (i *Importer) ImportUsers(ctx context.Context, source, root string) (*ImportedUsers, error) {
	if i.cfg.Users == nil {
		return nil, errors.New("importer: no user store is configured")
	}
	r, err := i.connect(ctx, source)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if c, err := r.cluster(ctx); err != nil {
		return nil, invalid("Cannot determine the type of the source: %v", err)
	} else if c.first.ID != "" {
		return i.importCluster(ctx, r, root)
	}
	text, err := r.Document(ctx, http.MethodGet, "minio", "admin/v3/export-iam", url.Values{}, nil)
	if err != nil {
		return nil, invalid("Cannot export users from the source: %v. This requires Holdfast with root credentials, or MinIO with the admin:ExportIAM permission.", err)
	}
	e, err := readExport(text)
	if err != nil {
		return nil, err
	}
	if err := e.checkRoot(root); err != nil {
		return nil, err
	}
	u := &userImport{to: i.cfg.Users, account: i.cfg.Users.First().ID, root: root, from: e, users: map[string]bool{}, policies: map[string]string{}, out: &ImportedUsers{Notes: []string{}}}
	return u.out, errors.Join(u.addPolicies(ctx), u.addUsers(ctx), u.addGroups(ctx), u.addServices(ctx))
}

// validateRootName rejects a root name that belongs to a regular user or service account at the
// source.
func (e *export) checkRoot(root string) error {
	_, user := e.users[root]
	_, mapped := e.ofUser[root]
	_, service := e.services[root]
	if root != "" && (user || mapped || service) {
		return invalid("%q is a user or service account at the source, not its root. The root user's name is the value of MINIO_ROOT_USER on that MinIO server.", root)
	}
	return nil
}

// userImport imports a MinIO export into an account.
type userImport struct {
	to       Users
	account  string
	root     string // name of the source's root user; empty if not specified
	from     *export
	users    map[string]bool   // users that are the same on both sides
	policies map[string]string // ARNs of policies that are the same on both sides, by name
	out      *ImportedUsers
}

func (u *userImport) note(format string, args ...any) {
	u.out.Notes = append(u.out.Notes, fmt.Sprintf(format, args...))
}

// recordResult records the result of creating an entity. On success it increments count. An
// existing entity is counted as kept, and an IAM rejection becomes a note so that the import
// continues. Other errors are returned.
func (u *userImport) done(count *int, what string, err error) error {
	refused, ok := access.AsError(err)
	switch {
	case err == nil:
		*count++
	case ok && refused.Code == access.CodeAlreadyExists:
		u.out.Kept++
	case ok:
		u.note("%s was not imported: %v", what, err)
	default:
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

func sorted[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

func (u *userImport) addPolicies(ctx context.Context) error {
	for _, name := range sorted(u.from.policies) {
		original := string(u.from.policies[name])
		here, err := u.to.PolicyByName(ctx, u.account, name)
		// policies of the "aws" account are built into both MinIO and Holdfast
		if err != nil || here.Account != "aws" {
			doc := translate(u.from.policies[name], false)
			if doc.text != "" {
				_, err = u.to.CreatePolicy(ctx, access.Managed{Account: u.account, Name: name, Description: "imported"}, doc.text)
				if err := u.done(&u.out.Policies, "policy "+name, err); err != nil {
					return err
				}
				here, err = u.to.PolicyByName(ctx, u.account, name)
			}
			if original = doc.text; len(doc.added) > 0 && err == nil && samePolicy(here, doc.plain) {
				u.note("policy %s was previously imported without %s: add these entries if users lack access", name, strings.Join(doc.added, ", "))
				original, doc.added = doc.plain, nil
			}
			for _, text := range doc.notes() {
				u.note("policy %s: %s", name, text)
			}
			if doc.text == "" || err != nil { // the policy is empty or was rejected
				continue
			}
		}
		if samePolicy(here, original) {
			if more := translate([]byte(original), false).added; here.Account == "aws" && len(more) > 0 {
				u.note("policy %s is built in here and lacks %s, which MinIO includes: attach a custom policy if users need this access", name, strings.Join(more, ", "))
			}
			u.policies[name] = here.ARN()
		} else {
			u.note("policy %s differs from the existing local policy and was not attached: attach it manually if appropriate, or rename it and import again", name)
		}
	}
	return nil
}

// addUser creates a user if necessary and reports whether the local user corresponds to the
// source's.
func (u *userImport) addUser(ctx context.Context, name string) (bool, error) {
	_, err := u.to.Create(ctx, access.Entity{Kind: access.User, Account: u.account, Name: name})
	made := err == nil
	if refused, ok := access.AsError(err); ok && refused.Code == access.CodeAlreadyExists {
		if made, err = u.theirs(ctx, name); err != nil {
			return false, err
		}
		if !made {
			u.note("user %s already exists with a different secret key and was left unchanged: rename one of the two users and import again", name)
			return false, nil
		}
		u.out.Kept++
		return true, nil
	}
	return made, u.done(&u.out.Users, "user "+name, err)
}

func (u *userImport) addUsers(ctx context.Context) error {
	for _, name := range sorted(u.from.users) {
		ok, err := u.addUser(ctx, name)
		if err != nil {
			return err
		}
		if u.users[name] = ok; !ok {
			continue
		}
		x := u.from.users[name]
		_, _, err = u.to.CreateKey(ctx, u.account, name, &access.GivenKey{AccessKey: name, SecretKey: x.SecretKey, Off: x.Status == "disabled"}, time.Time{})
		if err := u.done(&u.out.AccessKeys, "access key "+name, err); err != nil {
			return err
		}
	}
	for _, name := range sorted(u.from.ofUser) {
		if _, known := u.from.users[name]; !known {
			u.note("the policies %q are mapped to %s, which is not a local user (LDAP or OpenID)", u.from.ofUser[name].Policy, name)
			continue
		}
		if !u.users[name] {
			continue
		}
		if err := u.attach(ctx, access.User, name, u.from.ofUser[name].Policy); err != nil {
			return err
		}
	}
	return nil
}

func (u *userImport) addGroups(ctx context.Context) error {
	for _, name := range sorted(u.from.groups) {
		g := u.from.groups[name]
		if g.Status == "disabled" {
			u.note("group %s is disabled at the source and was not imported, because its members would gain its permissions", name)
			continue
		}
		_, err := u.to.Create(ctx, access.Entity{Kind: access.Group, Account: u.account, Name: name})
		refused, _ := access.AsError(err)
		if err := u.done(&u.out.Groups, "group "+name, err); err != nil {
			return err
		}
		if refused != nil {
			if refused.Code != access.CodeAlreadyExists {
				continue
			}
			same, err := u.sameGroup(ctx, name)
			if err != nil {
				return err
			}
			if !same {
				u.note("group %s already exists with different permissions or members and was left unchanged: add members manually if appropriate, or rename it and import again", name)
				continue
			}
		}
		for _, member := range g.Members {
			if !u.users[member] {
				u.note("member %s of group %s was not imported", member, name)
				continue
			}
			if err := u.done(new(int), fmt.Sprintf("member %s of group %s", member, name), u.to.Join(ctx, u.account, name, member)); err != nil {
				return err
			}
		}
		if err := u.attach(ctx, access.Group, name, u.from.ofGroup[name].Policy); err != nil {
			return err
		}
	}
	return nil
}

// attachPolicies attaches the named policies to a user or group, skipping those that differ from
// the source's.
func (u *userImport) attach(ctx context.Context, k access.Kind, name, policies string) error {
	for _, p := range policyNames(policies) {
		what := fmt.Sprintf("policy %s of %s %s", p, k, name)
		arn := u.policies[p]
		if arn == "" {
			u.note("%s was not imported", what)
			continue
		}
		if err := u.done(new(int), what, u.to.Attach(ctx, u.account, k, name, arn)); err != nil {
			return err
		}
	}
	return nil
}

// rootPolicy is the policy for the service accounts of the source's root. It allows access to all
// buckets but no administration.
const rootPolicy = "readwrite"

// addServiceAccounts imports service accounts as access keys, preserving their session policies.
// Those of the source's root are assigned to a regular user, because a root key in this cluster
// would have more permissions.
func (u *userImport) addServices(ctx context.Context) error {
	ofRoot, err := u.to.Keys(ctx, u.account, "")
	if err != nil {
		return err
	}
	for _, name := range sorted(u.from.services) {
		x := u.from.services[name]
		// release 0.2.0 imported them as root keys
		if slices.ContainsFunc(ofRoot, func(k *access.Key) bool { return k.AccessKey == name }) {
			u.note("access key %s is a key of the root in this cluster and has full access: delete it as root and import again", name)
			continue
		}
		_, local := u.from.users[x.Parent]
		switch {
		case x.Parent == u.root && u.root != "":
			if err := u.addRoot(ctx); err != nil {
				return err
			}
		case !local:
			help := " (LDAP or OpenID)"
			if u.root == "" && u.from.checkRoot(x.Parent) == nil {
				help = ". If it is the source's root user, run the import again with --root set to this name"
			}
			u.note("access key %s was not imported: %s is not a local user%s", name, x.Parent, help)
			continue
		}
		if !u.users[x.Parent] {
			u.note("access key %s was not imported because its user %s was not imported", name, x.Parent)
			continue
		}
		if err := u.addService(ctx, name, &x); err != nil {
			return err
		}
	}
	return nil
}

func (u *userImport) addService(ctx context.Context, name string, x *exportedService) error {
	given := &access.GivenKey{AccessKey: name, SecretKey: x.SecretKey, Off: x.Status == "off" || x.Status == "disabled"}
	// MinIO also denies access to the service accounts of a disabled user
	if u.from.users[x.Parent].Status == "disabled" {
		given.Off = true
		u.note("access key %s is inactive because its user %s is disabled at the source", name, x.Parent)
	}
	if len(x.SessionPolicy) > 0 && string(x.SessionPolicy) != "null" {
		// never drop the policy, or the key would get all of its user's permissions
		given.Policy = cmp.Or(translate(x.SessionPolicy, false).text, string(x.SessionPolicy))
	}
	var expires time.Time
	if x.Expiration != nil && x.Expiration.Unix() > 0 {
		expires = *x.Expiration
	}
	_, _, err := u.to.CreateKey(ctx, u.account, x.Parent, given, expires)
	return u.done(&u.out.AccessKeys, "access key "+name, err)
}

// addRootKeyUser creates the user that receives the service accounts of the source's root. Later
// calls do nothing.
func (u *userImport) addRoot(ctx context.Context) error {
	if _, done := u.users[u.root]; done {
		return nil
	}
	ok, err := u.addUser(ctx, u.root)
	if u.users[u.root] = ok; err != nil || !ok {
		return err
	}
	u.note("the service accounts of the source's root now belong to user %s, which has the policy %s", u.root, rootPolicy)
	canned, _ := policy.FindCanned(rootPolicy)
	return u.done(new(int), "policy of user "+u.root, u.to.Attach(ctx, u.account, access.User, u.root, canned.ARN))
}
