package iam

import (
	"cmp"
	"strings"

	"holdfast/identity/access"
)

// operationTable returns all IAM and STS operations, keyed by service and action.
func operations() map[string]operation {
	all := map[string]operation{
		"sts GetCallerIdentity": {do: (*call).getCallerIdentity, free: true},
		"sts GetSessionToken":   {do: (*call).getSessionToken, free: true, secret: true},
		// authorized by the trust policy and the caller's policies
		"sts AssumeRole": {do: (*call).assumeRole, free: true, secret: true},
		// authorized by the trust policy only
		"sts " + actionWebIdentity: {do: (*call).assumeRoleWithWebIdentity, free: true, open: true, secret: true},

		"iam GetAccountSummary":  {do: (*call).getAccountSummary},
		"iam ListAccountAliases": {do: (*call).listAccountAliases},
		// These resources cannot be created, but tools query them before deleting a user or role.
		"iam ListInstanceProfilesForRole":    {do: none(access.Role, "InstanceProfiles"), about: entity(access.Role)},
		"iam ListMFADevices":                 {do: none(access.User, "MFADevices"), about: userOrSelf},
		"iam ListVirtualMFADevices":          {do: none(access.User, "VirtualMFADevices")},
		"iam ListSSHPublicKeys":              {do: none(access.User, "SSHPublicKeys"), about: userOrSelf},
		"iam ListSigningCertificates":        {do: none(access.User, "Certificates"), about: userOrSelf},
		"iam ListServiceSpecificCredentials": {do: none(access.User, "ServiceSpecificCredentials"), about: userOrSelf},
		"iam DeleteLoginProfile":             {do: (*call).deleteLoginProfile, about: userOrSelf},

		"iam GetUser":             {do: (*call).getUser, about: userOrSelf},
		"iam UpdateUser":          {do: rename(access.User), about: entity(access.User), changes: true},
		"iam ListGroupsForUser":   {do: (*call).listGroupsForUser, about: entity(access.User)},
		"iam GetGroup":            {do: (*call).getGroup, about: entity(access.Group)},
		"iam UpdateGroup":         {do: rename(access.Group), about: entity(access.Group), changes: true},
		"iam AddUserToGroup":      {do: (*call).addUserToGroup, about: entity(access.Group), changes: true},
		"iam RemoveUserFromGroup": {do: (*call).removeUserFromGroup, about: entity(access.Group), changes: true},

		"iam GetRole":                {do: (*call).getRole, about: entity(access.Role)},
		"iam UpdateRole":             {do: (*call).updateRole, about: entity(access.Role), changes: true},
		"iam UpdateRoleDescription":  {do: (*call).updateRoleDescription, about: entity(access.Role), changes: true},
		"iam UpdateAssumeRolePolicy": {do: (*call).updateAssumeRolePolicy, about: entity(access.Role), changes: true},

		"iam CreateAccessKey":      {do: (*call).createAccessKey, about: userOrSelf, changes: true, secret: true},
		"iam ListAccessKeys":       {do: (*call).listAccessKeys, about: userOrSelf},
		"iam UpdateAccessKey":      {do: (*call).updateAccessKey, about: userOrSelf, changes: true},
		"iam DeleteAccessKey":      {do: (*call).deleteAccessKey, about: userOrSelf, changes: true},
		"iam GetAccessKeyLastUsed": {do: (*call).getAccessKeyLastUsed, about: keyUser},

		"iam CreatePolicy":            {do: (*call).createPolicy, about: newPolicy, changes: true},
		"iam GetPolicy":               {do: (*call).getPolicy, about: managed},
		"iam ListPolicies":            {do: (*call).listPolicies, about: place("policy")},
		"iam DeletePolicy":            {do: (*call).deletePolicy, about: managed, changes: true},
		"iam CreatePolicyVersion":     {do: (*call).createPolicyVersion, about: managed, changes: true},
		"iam ListPolicyVersions":      {do: (*call).listPolicyVersions, about: managed},
		"iam GetPolicyVersion":        {do: (*call).getPolicyVersion, about: managed},
		"iam SetDefaultPolicyVersion": {do: (*call).setDefaultPolicyVersion, about: managed, changes: true},
		"iam DeletePolicyVersion":     {do: (*call).deletePolicyVersion, about: managed, changes: true},
		"iam ListEntitiesForPolicy":   {do: (*call).listEntitiesForPolicy, about: managed},
		"iam TagPolicy":               {do: (*call).retagPolicy, about: managed, changes: true},
		"iam UntagPolicy":             {do: (*call).retagPolicy, about: managed, changes: true},
		"iam ListPolicyTags":          {do: (*call).listPolicyTags, about: managed},
		"iam SimulateCustomPolicy":    {do: (*call).simulateCustomPolicy},
	}
	providerOperations(all)
	for _, k := range []access.Kind{access.User, access.Group, access.Role} {
		kindOperations(all, k)
	}
	return all
}

// emptyListHandler returns a handler that responds with an empty list. If the request specifies a
// user or role, it must exist.
func none(k access.Kind, element string) func(*call) error {
	return func(c *call) error {
		if c.get(title(k)+"Name") != "" {
			if _, err := c.named(k); err != nil {
				return err
			}
		}
		c.out.in(element, func() {})
		c.out.Boolean("IsTruncated", false)
		return nil
	}
}

func (c *call) deleteLoginProfile() error {
	return fail(access.CodeNoSuchEntity, "Login Profile for User %s cannot be found.", cmp.Or(c.get("UserName"), c.who.Name))
}

// kindTitle returns the capitalized name of k as it appears in operation names, such as "User".
func title(k access.Kind) string { return strings.ToUpper(k.String()[:1]) + k.String()[1:] }

// addEntityOperations adds the operations that users, groups and roles have in common.
func kindOperations(all map[string]operation, k access.Kind) {
	name := title(k)
	one := entity(k)
	add := func(action string, do func(*call, access.Kind) error, about func(*call) (resource, error), changes bool) {
		all["iam "+action] = operation{do: func(c *call) error { return do(c, k) }, about: about, changes: changes}
	}
	add("Create"+name, (*call).create, one, true)
	add("Delete"+name, (*call).remove, one, true)
	add("List"+name+"s", (*call).listEntities, place(k.String()), false)
	add("Put"+name+"Policy", (*call).putInline, one, true)
	add("Get"+name+"Policy", (*call).getInline, one, false)
	add("Delete"+name+"Policy", (*call).deleteInline, one, true)
	add("List"+name+"Policies", (*call).listInline, one, false)
	add("Attach"+name+"Policy", (*call).attach, one, true)
	add("Detach"+name+"Policy", (*call).detach, one, true)
	add("ListAttached"+name+"Policies", (*call).listAttached, one, false)
	if k == access.Group { // groups have no tags, as on AWS
		return
	}
	add("Tag"+name, (*call).retag, one, true)
	add("Untag"+name, (*call).retag, one, true)
	add("List"+name+"Tags", (*call).listTags, one, false)
}

// resource is the target of an operation, for policy evaluation.
type resource struct {
	arn  string
	tags []access.Tag
	told string // replaces arn in denial messages if arn would leak information
}

// anyResource is the ARN used to authorize operations that have no specific resource.
const everything = "*"

// entityResource returns a resolver for the user, group or role specified in the request. If the
// entity does not exist, the resolver returns the ARN that it would be created with.
func entity(k access.Kind) func(*call) (resource, error) {
	return func(c *call) (resource, error) { return c.entity(k, c.get(title(k)+"Name")) }
}

func (c *call) entity(k access.Kind, name string) (resource, error) {
	e, err := c.s.cfg.Store.Get(c.ctx, c.account, k, name)
	switch {
	case err == nil:
		return resource{arn: e.ARN(), tags: e.Tags}, nil
	case !access.IsAbsent(err): // the entity may exist, so do not fall back to the request's Path
		return resource{}, err
	}
	return resource{arn: access.ARN(c.account, k.String(), slashed(c.get("Path")), name)}, nil
}

// userOrCallerResource returns the user specified in the request, or else the caller, who may be
// the root.
func userOrSelf(c *call) (resource, error) {
	name := cmp.Or(c.get("UserName"), c.who.Name)
	if name == "" {
		return resource{arn: c.who.ARN}, nil
	}
	return c.entity(access.User, name)
}

// pathPrefixResource returns a resolver for all resources of a kind under the request's PathPrefix.
func place(kind string) func(*call) (resource, error) {
	return func(c *call) (resource, error) {
		return resource{arn: access.ARN(c.account, kind, slashed(c.get("PathPrefix")), "")}, nil
	}
}

// policyResource returns the managed policy specified in the request. An invalid or unknown ARN is
// left for the handler to reject.
func managed(c *call) (resource, error) {
	r := resource{arn: c.get("PolicyArn")}
	m, err := c.s.cfg.Store.Policy(c.ctx, c.account, r.arn)
	if _, refused := access.AsError(err); err != nil && !refused {
		return r, err
	}
	if err == nil {
		r.tags = m.Tags
	}
	return r, nil
}

func newPolicy(c *call) (resource, error) {
	return resource{arn: access.ARN(c.account, "policy", slashed(c.get("Path")), c.get("PolicyName"))}, nil
}

func slashed(path string) string {
	if path == "" {
		return "/"
	}
	return path
}
