package iam

import (
	"cmp"
	"strings"

	"holdfast/identity/access"
)

// operationTable returns all IAM and STS operations, keyed by service and action.
func operationTable() map[string]operation {
	withPolicy := func(handle func(*call, *access.ManagedPolicy) error) func(*call) error {
		return with((*call).requestedPolicy, handle)
	}
	all := map[string]operation{
		"sts GetCallerIdentity": {handle: (*call).getCallerIdentity, skipAuthorization: true},
		"sts GetSessionToken":   {handle: (*call).getSessionToken, skipAuthorization: true, returnsSecret: true},
		// The handler checks the role's trust policy and the caller's policies.
		"sts AssumeRole": {handle: (*call).assumeRole, skipAuthorization: true, returnsSecret: true},
		// The handler checks only the role's trust policy.
		"sts " + actionWebIdentity: {handle: (*call).assumeRoleWithWebIdentity, skipAuthorization: true, allowUnsigned: true, returnsSecret: true},
		// The directory checks the password.
		"sts " + actionLDAP: {handle: (*call).assumeRoleWithLDAPIdentity, skipAuthorization: true, allowUnsigned: true, returnsSecret: true},

		"iam GetAccountSummary":  {handle: (*call).getAccountSummary},
		"iam ListAccountAliases": {handle: (*call).listAccountAliases},
		// Holdfast does not support these kinds of resources, but client tools list them before
		// deleting a user or role.
		"iam ListInstanceProfilesForRole":    {handle: emptyListHandler(access.Role, "InstanceProfiles"), resource: entityResource(access.Role)},
		"iam ListMFADevices":                 {handle: emptyListHandler(access.User, "MFADevices"), resource: userOrCallerResource},
		"iam ListVirtualMFADevices":          {handle: emptyListHandler(access.User, "VirtualMFADevices")},
		"iam ListSSHPublicKeys":              {handle: emptyListHandler(access.User, "SSHPublicKeys"), resource: userOrCallerResource},
		"iam ListSigningCertificates":        {handle: emptyListHandler(access.User, "Certificates"), resource: userOrCallerResource},
		"iam ListServiceSpecificCredentials": {handle: emptyListHandler(access.User, "ServiceSpecificCredentials"), resource: userOrCallerResource},
		"iam GetLoginProfile":                {handle: (*call).loginProfileNotFound, resource: userOrCallerResource},
		"iam DeleteLoginProfile":             {handle: (*call).loginProfileNotFound, resource: userOrCallerResource},

		"iam GetUser":             {handle: (*call).getUser, resource: userOrCallerResource},
		"iam UpdateUser":          {handle: renameHandler(access.User), resource: entityResource(access.User), mutates: true},
		"iam ListGroupsForUser":   {handle: withEntity(access.User, (*call).listGroupsForUser), resource: entityResource(access.User)},
		"iam GetGroup":            {handle: withEntity(access.Group, (*call).getGroup), resource: entityResource(access.Group)},
		"iam UpdateGroup":         {handle: renameHandler(access.Group), resource: entityResource(access.Group), mutates: true},
		"iam AddUserToGroup":      {handle: membershipHandler((*access.Store).AddUserToGroup), resource: entityResource(access.Group), mutates: true},
		"iam RemoveUserFromGroup": {handle: membershipHandler((*access.Store).RemoveUserFromGroup), resource: entityResource(access.Group), mutates: true},

		"iam GetRole":                {handle: (*call).getRole, resource: entityResource(access.Role)},
		"iam UpdateRole":             {handle: (*call).updateRole, resource: entityResource(access.Role), mutates: true},
		"iam UpdateRoleDescription":  {handle: (*call).updateRoleDescription, resource: entityResource(access.Role), mutates: true},
		"iam UpdateAssumeRolePolicy": {handle: (*call).updateAssumeRolePolicy, resource: entityResource(access.Role), mutates: true},

		"iam CreateAccessKey":      {handle: with((*call).keyOwner, (*call).createAccessKey), resource: userOrCallerResource, mutates: true, returnsSecret: true},
		"iam ListAccessKeys":       {handle: with((*call).keyOwner, (*call).listAccessKeys), resource: userOrCallerResource},
		"iam UpdateAccessKey":      {handle: with((*call).keyOwner, (*call).updateAccessKey), resource: userOrCallerResource, mutates: true},
		"iam DeleteAccessKey":      {handle: with((*call).keyOwner, (*call).deleteAccessKey), resource: userOrCallerResource, mutates: true},
		"iam GetAccessKeyLastUsed": {handle: (*call).getAccessKeyLastUsed, resource: keyOwnerResource},

		"iam CreatePolicy":            {handle: withParam("PolicyName", (*call).createPolicy), resource: newPolicyResource, mutates: true},
		"iam GetPolicy":               {handle: withPolicy((*call).getPolicy), resource: policyResource},
		"iam ListPolicies":            {handle: (*call).listPolicies, resource: pathPrefixResource("policy")},
		"iam DeletePolicy":            {handle: withParam("PolicyArn", (*call).deletePolicy), resource: policyResource, mutates: true},
		"iam CreatePolicyVersion":     {handle: withPolicy((*call).createPolicyVersion), resource: policyResource, mutates: true},
		"iam ListPolicyVersions":      {handle: withPolicy((*call).listPolicyVersions), resource: policyResource},
		"iam GetPolicyVersion":        {handle: withPolicy((*call).getPolicyVersion), resource: policyResource},
		"iam SetDefaultPolicyVersion": {handle: withPolicy(policyVersionHandler((*access.Store).SetDefaultVersion)), resource: policyResource, mutates: true},
		"iam DeletePolicyVersion":     {handle: withPolicy(policyVersionHandler((*access.Store).DeleteVersion)), resource: policyResource, mutates: true},
		"iam ListEntitiesForPolicy":   {handle: withPolicy((*call).listEntitiesForPolicy), resource: policyResource},
		"iam TagPolicy":               {handle: with((*call).tagUpdater, (*call).updatePolicyTags), resource: policyResource, mutates: true},
		"iam UntagPolicy":             {handle: with((*call).tagUpdater, (*call).updatePolicyTags), resource: policyResource, mutates: true},
		"iam ListPolicyTags":          {handle: withPolicy((*call).listPolicyTags), resource: policyResource},
		"iam SimulateCustomPolicy":    {handle: (*call).simulateCustomPolicy},
		"iam SimulatePrincipalPolicy": {handle: (*call).simulatePrincipalPolicy, resource: policySourceResource},
	}
	addProviderOperations(all)
	for _, k := range []access.Kind{access.User, access.Group, access.Role} {
		addEntityOperations(all, k)
	}
	return all
}

// emptyListHandler returns a handler that responds with an empty list. The handler fails if the
// request specifies a user or role that does not exist.
func emptyListHandler(k access.Kind, element string) func(*call) error {
	return func(c *call) error {
		if c.param(kindTitle(k)+"Name") != "" {
			if _, err := c.requestedEntity(k); err != nil {
				return err
			}
		}
		c.out.writeElement(element, func() {})
		c.out.Boolean("IsTruncated", false)
		return nil
	}
}

// loginProfileNotFound implements GetLoginProfile and DeleteLoginProfile. It always returns
// NoSuchEntity, because users have no passwords.
func (c *call) loginProfileNotFound() error {
	return newAPIError(access.CodeNoSuchEntity, "Login Profile for User %s cannot be found.", cmp.Or(c.param("UserName"), c.caller.Name))
}

// kindTitle returns the capitalized name of k as it appears in operation names, such as "User".
func kindTitle(k access.Kind) string { return strings.ToUpper(k.String()[:1]) + k.String()[1:] }

// addEntityOperations adds the operations that users, groups and roles have in common.
func addEntityOperations(ops map[string]operation, k access.Kind) {
	name := kindTitle(k)
	one := entityResource(k)
	withKind := func(handle func(*call, access.Kind) error) func(*call) error {
		return func(c *call) error { return handle(c, k) }
	}
	add := func(action string, handle func(*call) error, about func(*call) (resource, error), changes bool) {
		ops["iam "+action] = operation{handle: handle, resource: about, mutates: changes}
	}
	add("Create"+name, withKind((*call).createEntity), one, true)
	add("Delete"+name, withParam(name+"Name", func(c *call, entity string) error {
		return c.s.cfg.Store.Delete(c.ctx, c.account, k, entity, false)
	}), one, true)
	add("List"+name+"s", withKind((*call).listEntities), pathPrefixResource(k.String()), false)
	add("Put"+name+"Policy", withEntityAndParam(k, "PolicyName", (*call).putInlinePolicy), one, true)
	add("Get"+name+"Policy", withEntityAndParam(k, "PolicyName", (*call).getInlinePolicy), one, false)
	add("Delete"+name+"Policy", withEntityAndParam(k, "PolicyName", (*call).deleteInlinePolicy), one, true)
	add("List"+name+"Policies", withEntity(k, (*call).listInlinePolicies), one, false)
	add("Attach"+name+"Policy", withEntityAndParam(k, "PolicyArn", (*call).attachPolicy), one, true)
	add("Detach"+name+"Policy", withEntityAndParam(k, "PolicyArn", (*call).detachPolicy), one, true)
	add("ListAttached"+name+"Policies", withEntity(k, (*call).listAttachedPolicies), one, false)
	if k == access.Group { // groups have no tags, as on AWS
		return
	}
	add("Tag"+name, withKind((*call).updateTags), one, true)
	add("Untag"+name, withKind((*call).updateTags), one, true)
	add("List"+name+"Tags", withEntity(k, (*call).listTags), one, false)
}

// resource describes the target of an operation. Policies are evaluated against it.
type resource struct {
	arn        string
	tags       []access.Tag
	displayARN string // replaces arn in denial messages if arn would leak information
}

// anyResource is the ARN used to authorize operations that have no specific resource.
const anyResource = "*"

// entityResource returns a function that resolves the user, group or role specified in the request.
// If the entity does not exist, the function returns the ARN that the entity would have if it were
// created.
func entityResource(k access.Kind) func(*call) (resource, error) {
	return func(c *call) (resource, error) { return c.resolveEntityResource(k, c.param(kindTitle(k)+"Name")) }
}

func (c *call) resolveEntityResource(k access.Kind, name string) (resource, error) {
	e, err := c.s.cfg.Store.Get(c.ctx, c.account, k, name)
	switch {
	case err == nil:
		return resource{arn: e.ARN(), tags: e.Tags}, nil
	case !access.IsNotFound(err): // the entity may exist, so do not fall back to the request's Path
		return resource{}, err
	}
	return resource{arn: access.ARN(c.account, k.String(), pathOrRoot(c.param("Path")), name)}, nil
}

// userOrCallerResource returns the resource for the user specified in the request. If no user is
// specified, it returns the resource for the caller, who may be the root user.
func userOrCallerResource(c *call) (resource, error) {
	name := cmp.Or(c.param("UserName"), c.caller.Name)
	if name == "" {
		return resource{arn: c.caller.ARN}, nil
	}
	return c.resolveEntityResource(access.User, name)
}

// pathPrefixResource returns a function that resolves a request to all resources of the given kind
// under the request's PathPrefix.
func pathPrefixResource(kind string) func(*call) (resource, error) {
	return func(c *call) (resource, error) {
		return resource{arn: access.ARN(c.account, kind, pathOrRoot(c.param("PathPrefix")), "")}, nil
	}
}

// policyResource returns the resource for the managed policy specified in the request. It does not
// reject an invalid or unknown ARN, because the handler does so.
func policyResource(c *call) (resource, error) {
	r := resource{arn: c.param("PolicyArn")}
	m, err := c.s.cfg.Store.Policy(c.ctx, c.account, r.arn)
	if _, refused := access.AsError(err); err != nil && !refused {
		return r, err
	}
	if err == nil {
		r.tags = m.Tags
	}
	return r, nil
}

func newPolicyResource(c *call) (resource, error) {
	return resource{arn: access.ARN(c.account, "policy", pathOrRoot(c.param("Path")), c.param("PolicyName"))}, nil
}

func pathOrRoot(path string) string { return cmp.Or(path, "/") }

// with returns a handler that calls load, and passes the result to handle.
func with[T any](load func(*call) (T, error), handle func(*call, T) error) func(*call) error {
	return func(c *call) error {
		subject, err := load(c)
		if err != nil {
			return err
		}
		return handle(c, subject)
	}
}

// withEntity returns a handler that passes the user, group or role of the request to handle.
func withEntity(k access.Kind, handle func(*call, *access.Entity) error) func(*call) error {
	return with(func(c *call) (*access.Entity, error) { return c.requestedEntity(k) }, handle)
}

// withParam returns a handler that passes the value of a required parameter to handle.
func withParam(name string, handle func(*call, string) error) func(*call) error {
	return with(func(c *call) (string, error) { return c.requiredParam(name) }, handle)
}

// withEntityAndParam is like withEntity, but also passes the value of a required parameter. The
// parameter is checked first.
func withEntityAndParam(k access.Kind, name string, handle func(*call, *access.Entity, string) error) func(*call) error {
	return withParam(name, func(c *call, value string) error {
		e, err := c.requestedEntity(k)
		if err != nil {
			return err
		}
		return handle(c, e, value)
	})
}
