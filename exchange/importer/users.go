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
	FirstAccount() access.Account
	Create(ctx context.Context, e access.Entity) (*access.Entity, error)
	CreatePolicy(ctx context.Context, m access.ManagedPolicy, doc string) (*access.ManagedPolicy, error)
	PolicyByName(ctx context.Context, account, name string) (*access.ManagedPolicy, error)
	Attach(ctx context.Context, account string, k access.Kind, name, arn string) error
	AddUserToGroup(ctx context.Context, account, group, user string) error
	CreateKey(ctx context.Context, account, user string, spec *access.KeySpec, expires time.Time) (*access.Key, sigv4.Credentials, error)
	Get(ctx context.Context, account string, k access.Kind, name string) (*access.Entity, error)
	Keys(ctx context.Context, account, user string) ([]*access.Key, error)
	Members(ctx context.Context, g *access.Entity) ([]*access.Entity, error)
	Lookup(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error)
	Import(ctx context.Context, key *access.Importer, sealed []byte, o access.ImportOptions) (*access.ImportResult, error)
	ConflictingPrincipals(ctx context.Context, key *access.Importer, sealed []byte, principals []policy.PrincipalRef) ([]string, error)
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
// If rootKeyUser is not empty, the local user with that name receives the source's root access
// keys. For a MinIO source, rootKeyUser must be the name of MinIO's root user.
func (i *Importer) ImportUsers(ctx context.Context, source, rootKeyUser string) (*ImportedUsers, error) {
	if i.cfg.Users == nil {
		return nil, errors.New("importer: no user store is configured")
	}
	r, err := i.connect(ctx, source)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if c, err := r.detectCluster(ctx); err != nil {
		return nil, invalidArgument("Cannot determine the type of the source: %v", err)
	} else if c.firstAccount.ID != "" {
		return i.importHoldfastUsers(ctx, r, rootKeyUser)
	}
	text, err := r.DoDocument(ctx, http.MethodGet, "minio", "admin/v3/export-iam", url.Values{}, nil)
	if err != nil {
		return nil, invalidArgument("Cannot export users from the source: %v. This requires Holdfast with root credentials, or MinIO with the admin:ExportIAM permission.", err)
	}
	e, err := parseMinIOExport(text)
	if err != nil {
		return nil, err
	}
	if err := e.validateRootName(rootKeyUser); err != nil {
		return nil, err
	}
	u := &userImport{to: i.cfg.Users, account: i.cfg.Users.FirstAccount().ID, root: rootKeyUser, from: e, users: map[string]bool{}, policies: map[string]string{}, out: &ImportedUsers{Notes: []string{}}}
	return u.out, errors.Join(u.addPolicies(ctx), u.addUsers(ctx), u.addGroups(ctx), u.addServiceAccounts(ctx))
}

// validateRootName checks the name given for the source's root user. It returns an error if the
// name belongs to a regular user or service account at the source.
func (e *minioExport) validateRootName(name string) error {
	_, user := e.users[name]
	_, mapped := e.userPolicies[name]
	_, service := e.serviceAccounts[name]
	if name != "" && (user || mapped || service) {
		return invalidArgument("%q is a user or service account at the source, not its root. The root user's name is the value of MINIO_ROOT_USER on that MinIO server.", name)
	}
	return nil
}

// userImport imports a MinIO export into an account.
type userImport struct {
	to       Users
	account  string
	root     string // name of the source's root user; empty if not specified
	from     *minioExport
	users    map[string]bool   // users that are the same on both sides
	policies map[string]string // ARNs of policies that are the same on both sides, by name
	out      *ImportedUsers
}

func (u *userImport) addNote(format string, args ...any) {
	u.out.Notes = append(u.out.Notes, fmt.Sprintf(format, args...))
}

// recordResult records the result of creating an entity. If err is nil, it increments *count. If
// the entity already exists, it is counted as kept. Other IAM errors are recorded as notes, so that
// the import can continue. Errors that do not come from IAM are returned.
func (u *userImport) recordResult(count *int, subject string, err error) error {
	accessErr, ok := access.AsError(err)
	switch {
	case err == nil:
		*count++
	case ok && accessErr.Code == access.CodeAlreadyExists:
		u.out.Kept++
	case ok:
		u.addNote("%s was not imported: %v", subject, err)
	default:
		return fmt.Errorf("%s: %w", subject, err)
	}
	return nil
}

func sortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

func (u *userImport) addPolicies(ctx context.Context) error {
	for _, name := range sortedKeys(u.from.policies) {
		original := string(u.from.policies[name])
		here, err := u.to.PolicyByName(ctx, u.account, name)
		// policies of the "aws" account are built into both MinIO and Holdfast
		if err != nil || here.Account != "aws" {
			doc := translateMinIOPolicy(u.from.policies[name], false)
			if doc.text != "" {
				_, err = u.to.CreatePolicy(ctx, access.ManagedPolicy{Account: u.account, Name: name, Description: "imported"}, doc.text)
				if err := u.recordResult(&u.out.Policies, "policy "+name, err); err != nil {
					return err
				}
				here, err = u.to.PolicyByName(ctx, u.account, name)
			}
			if original = doc.text; len(doc.added) > 0 && err == nil && isSamePolicy(here, doc.unexpanded) {
				u.addNote("policy %s was previously imported without %s: add these entries if users lack access", name, strings.Join(doc.added, ", "))
				original, doc.added = doc.unexpanded, nil
			}
			for _, text := range doc.notes() {
				u.addNote("policy %s: %s", name, text)
			}
			if doc.text == "" || err != nil { // the policy is empty or was rejected
				continue
			}
		}
		if isSamePolicy(here, original) {
			if more := translateMinIOPolicy([]byte(original), false).added; here.Account == "aws" && len(more) > 0 {
				u.addNote("policy %s is built in here and lacks %s, which MinIO includes: attach a custom policy if users need this access", name, strings.Join(more, ", "))
			}
			u.policies[name] = here.ARN()
		} else {
			u.addNote("policy %s differs from the existing local policy and was not attached: attach it manually if appropriate, or rename it and import again", name)
		}
	}
	return nil
}

// addUser creates the named user if it does not exist. It reports whether the local user can be
// treated as the same user as at the source.
func (u *userImport) addUser(ctx context.Context, name string) (bool, error) {
	_, err := u.to.Create(ctx, access.Entity{Kind: access.User, Account: u.account, Name: name})
	made := err == nil
	if refused, ok := access.AsError(err); ok && refused.Code == access.CodeAlreadyExists {
		if made, err = u.isSameUser(ctx, name); err != nil {
			return false, err
		}
		if !made {
			u.addNote("user %s already exists with a different secret key and was left unchanged: rename one of the two users and import again", name)
			return false, nil
		}
		u.out.Kept++
		return true, nil
	}
	return made, u.recordResult(&u.out.Users, "user "+name, err)
}

func (u *userImport) addUsers(ctx context.Context) error {
	for _, name := range sortedKeys(u.from.users) {
		ok, err := u.addUser(ctx, name)
		if err != nil {
			return err
		}
		if u.users[name] = ok; !ok {
			continue
		}
		x := u.from.users[name]
		_, _, err = u.to.CreateKey(ctx, u.account, name, &access.KeySpec{AccessKey: name, SecretKey: x.SecretKey, Disabled: x.Status == "disabled"}, time.Time{})
		if err := u.recordResult(&u.out.AccessKeys, "access key "+name, err); err != nil {
			return err
		}
	}
	for _, name := range sortedKeys(u.from.userPolicies) {
		if _, known := u.from.users[name]; !known {
			u.addNote("the policies %q are mapped to %s, which is not a local user (LDAP or OpenID)", u.from.userPolicies[name].Policy, name)
			continue
		}
		if !u.users[name] {
			continue
		}
		if err := u.attachPolicies(ctx, access.User, name, u.from.userPolicies[name].Policy); err != nil {
			return err
		}
	}
	return nil
}

func (u *userImport) addGroups(ctx context.Context) error {
	for _, name := range sortedKeys(u.from.groups) {
		g := u.from.groups[name]
		if g.Status == "disabled" {
			u.addNote("group %s is disabled at the source and was not imported, because its members would gain its permissions", name)
			continue
		}
		_, err := u.to.Create(ctx, access.Entity{Kind: access.Group, Account: u.account, Name: name})
		refused, _ := access.AsError(err)
		if err := u.recordResult(&u.out.Groups, "group "+name, err); err != nil {
			return err
		}
		if refused != nil {
			if refused.Code != access.CodeAlreadyExists {
				continue
			}
			same, err := u.isSameGroup(ctx, name)
			if err != nil {
				return err
			}
			if !same {
				u.addNote("group %s already exists with different permissions or members and was left unchanged: add members manually if appropriate, or rename it and import again", name)
				continue
			}
		}
		for _, member := range g.Members {
			if !u.users[member] {
				u.addNote("member %s of group %s was not imported", member, name)
				continue
			}
			if err := u.recordResult(new(int), fmt.Sprintf("member %s of group %s", member, name), u.to.AddUserToGroup(ctx, u.account, name, member)); err != nil {
				return err
			}
		}
		if err := u.attachPolicies(ctx, access.Group, name, u.from.groupPolicies[name].Policy); err != nil {
			return err
		}
	}
	return nil
}

// attachPolicies attaches the named policies to a user or group. It skips policies whose local
// definition differs from the definition at the source.
func (u *userImport) attachPolicies(ctx context.Context, k access.Kind, name, policies string) error {
	for _, p := range policyNames(policies) {
		what := fmt.Sprintf("policy %s of %s %s", p, k, name)
		arn := u.policies[p]
		if arn == "" {
			u.addNote("%s was not imported", what)
			continue
		}
		if err := u.recordResult(new(int), what, u.to.Attach(ctx, u.account, k, name, arn)); err != nil {
			return err
		}
	}
	return nil
}

// rootPolicy is the policy given to the service accounts of the source's root user. It allows
// access to all buckets but grants no administrative permissions.
const rootPolicy = "readwrite"

// addServiceAccounts imports service accounts as access keys, preserving their session policies. It
// assigns the root user's service accounts to a regular user. Assigning them to this cluster's root
// user would give them more permissions than at the source.
func (u *userImport) addServiceAccounts(ctx context.Context) error {
	ofRoot, err := u.to.Keys(ctx, u.account, "")
	if err != nil {
		return err
	}
	for _, name := range sortedKeys(u.from.serviceAccounts) {
		x := u.from.serviceAccounts[name]
		// Release 0.2.0 imported the root user's service accounts as root keys.
		if slices.ContainsFunc(ofRoot, func(k *access.Key) bool { return k.AccessKey == name }) {
			u.addNote("access key %s is a key of the root user in this cluster and has full access: delete it as root and import again", name)
			continue
		}
		_, local := u.from.users[x.Parent]
		switch {
		case x.Parent == u.root && u.root != "":
			if err := u.addRootKeyUser(ctx); err != nil {
				return err
			}
		case !local:
			help := " (LDAP or OpenID)"
			if u.root == "" && u.from.validateRootName(x.Parent) == nil {
				help = ". If it is the source's root user, run the import again with --root set to this name"
			}
			u.addNote("access key %s was not imported: %s is not a local user%s", name, x.Parent, help)
			continue
		}
		if !u.users[x.Parent] {
			u.addNote("access key %s was not imported because its user %s was not imported", name, x.Parent)
			continue
		}
		if err := u.addServiceAccount(ctx, name, &x); err != nil {
			return err
		}
	}
	return nil
}

func (u *userImport) addServiceAccount(ctx context.Context, name string, account *exportedServiceAccount) error {
	given := &access.KeySpec{AccessKey: name, SecretKey: account.SecretKey, Disabled: account.Status == "off" || account.Status == "disabled"}
	// MinIO also denies access to the service accounts of a disabled user
	if u.from.users[account.Parent].Status == "disabled" {
		given.Disabled = true
		u.addNote("access key %s is inactive because its user %s is disabled at the source", name, account.Parent)
	}
	if len(account.SessionPolicy) > 0 && string(account.SessionPolicy) != "null" {
		// Never drop the session policy, because the key would then get all of its user's
		// permissions.
		given.Policy = cmp.Or(translateMinIOPolicy(account.SessionPolicy, false).text, string(account.SessionPolicy))
	}
	var expires time.Time
	if account.Expiration != nil && account.Expiration.Unix() > 0 {
		expires = *account.Expiration
	}
	_, _, err := u.to.CreateKey(ctx, u.account, account.Parent, given, expires)
	return u.recordResult(&u.out.AccessKeys, "access key "+name, err)
}

// addRootKeyUser creates the user that receives the service accounts of the source's root user.
// Later calls do nothing.
func (u *userImport) addRootKeyUser(ctx context.Context) error {
	if _, done := u.users[u.root]; done {
		return nil
	}
	ok, err := u.addUser(ctx, u.root)
	if u.users[u.root] = ok; err != nil || !ok {
		return err
	}
	u.addNote("the service accounts of the source's root user now belong to user %s, which has the policy %s", u.root, rootPolicy)
	canned, _ := policy.FindCanned(rootPolicy)
	return u.recordResult(new(int), "policy of user "+u.root, u.to.Attach(ctx, u.account, access.User, u.root, canned.ARN))
}
