package iam

import (
	"cmp"
	"context"
	"strconv"

	"holdfast/identity/access"
)

// requestedEntity loads the user, group or role specified in the request.
func (c *call) requestedEntity(k access.Kind) (*access.Entity, error) {
	name, err := c.requiredParam(kindTitle(k) + "Name")
	if err != nil {
		return nil, err
	}
	return c.s.cfg.Store.Get(c.ctx, c.account, k, name)
}

// createEntity implements CreateUser, CreateGroup and CreateRole.
func (c *call) createEntity(k access.Kind) error {
	name, err := c.requiredParam(kindTitle(k) + "Name")
	if err != nil {
		return err
	}
	e := access.Entity{Kind: k, Account: c.account, Name: name, Path: c.param("Path")}
	if e.Tags, err = c.tagsParam(); err != nil {
		return err
	}
	if k == access.Role {
		if e.Trust, err = c.policyParam("AssumeRolePolicyDocument"); err != nil {
			return err
		}
		e.Description = c.param("Description")
		if e.MaxSession, err = c.secondsParam("MaxSessionDuration"); err != nil {
			return err
		}
		if e.MaxSignin, err = c.secondsParam("MaxSigninSessionDuration"); err != nil {
			return err
		}
	}
	created, err := c.s.cfg.Store.Create(c.ctx, e)
	if err == nil {
		c.writeEntity(kindTitle(k), created)
	}
	return err
}

// secondsParam parses a parameter that holds a positive number of seconds. It returns 0 if the
// parameter is absent.
func (c *call) secondsParam(name string) (int, error) {
	v := c.param(name)
	if v == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n <= 0 {
		return 0, newAPIError(access.CodeValidation, "Value '%s' at '%s' must be a positive number of seconds.", v, name)
	}
	return n, nil
}

// writeEntity writes e as an XML element with the given name.
func (c *call) writeEntity(element string, e *access.Entity) {
	c.out.writeElement(element, func() { c.writeEntityFields(e, true) })
}

// writeEntityFields writes the fields of e. List responses omit the tags, as on AWS.
func (c *call) writeEntityFields(e *access.Entity, withTags bool) {
	x := c.out
	x.Elem("Path", e.Path)
	x.Elem(kindTitle(e.Kind)+"Name", e.Name)
	x.Elem(kindTitle(e.Kind)+"Id", e.ID)
	x.Elem("Arn", e.ARN())
	x.writeDate("CreateDate", e.Created)
	if e.IsDisabled() {
		x.Boolean("Disabled", true) // Disabled is a Holdfast extension
	}
	if e.LDAP != nil {
		x.ElemIfNotEmpty("Inactive", e.LDAP.Inactive) // Inactive is a Holdfast extension
	}
	if e.Kind == access.Role {
		x.writeDocument("AssumeRolePolicyDocument", c.s.cfg.Store.TrustDocument(c.ctx, e))
		x.ElemIfNotEmpty("Description", e.Description)
		x.Number("MaxSessionDuration", int64(e.MaxSession))
		if e.MaxSignin != 0 {
			x.Number("MaxSigninSessionDuration", int64(e.MaxSignin))
		}
	}
	if withTags {
		c.writeTags(e.Tags)
	}
}

// writeTags writes the Tags element, unless there are no tags.
func (c *call) writeTags(tags []access.Tag) {
	if len(tags) > 0 {
		writeList(c.out, "Tags", tags, c.writeTag)
	}
}

func (c *call) writeTag(t access.Tag) {
	c.out.Elem("Key", t.Key)
	c.out.Elem("Value", t.Value)
}

// writeEntityMember writes e as a list member.
func (c *call) writeEntityMember(e *access.Entity) { c.writeEntityFields(e, false) }

func entityName(e *access.Entity) string { return e.Name }

// listEntities implements ListUsers, ListGroups and ListRoles.
func (c *call) listEntities(k access.Kind) error {
	all, err := c.s.cfg.Store.List(c.ctx, c.account, k, pathOrRoot(c.param("PathPrefix")))
	if err != nil {
		return err
	}
	return writePage(c, kindTitle(k)+"s", all, entityName, c.writeEntityMember)
}

func (c *call) updateTags(k access.Kind) error {
	f, err := c.tagUpdater()
	if err != nil {
		return err
	}
	e, err := c.requestedEntity(k)
	if err != nil {
		return err
	}
	return c.s.cfg.Store.UpdateTags(c.ctx, c.account, k, e.Name, f)
}

func tagName(t access.Tag) string { return t.Key }

func (c *call) listTags(e *access.Entity) error {
	return writePage(c, "Tags", e.Tags, tagName, c.writeTag)
}

// getUser implements GetUser. If the request has no UserName, the response describes the caller,
// who may be the root user.
func (c *call) getUser() error {
	if c.param("UserName") == "" {
		switch {
		case c.caller.IsRoot():
			c.out.writeElement("User", func() {
				c.out.Elem("UserId", c.account)
				c.out.Elem("Arn", c.caller.ARN)
				c.out.writeDate("CreateDate", c.caller.Account.Created)
			})
			return nil
		case c.caller.Name == "":
			return newAPIError(access.CodeValidation, "Must specify userName when calling with non-User credentials")
		}
		c.form.Set("UserName", c.caller.Name)
	}
	return c.writeRequestedEntity(access.User)
}

func (c *call) writeRequestedEntity(k access.Kind) error {
	e, err := c.requestedEntity(k)
	if err == nil {
		c.writeEntity(kindTitle(k), e)
	}
	return err
}

// renameHandler returns the handler for UpdateUser or UpdateGroup. Policies refer to users and
// groups by name, so the caller needs permission on both the old and the new ARN.
func renameHandler(k access.Kind) func(*call) error {
	return withEntity(k, func(c *call, e *access.Entity) error {
		name, path := c.param("New"+kindTitle(k)+"Name"), c.param("NewPath")
		newARN := access.ARN(c.account, k.String(), cmp.Or(path, e.Path), cmp.Or(name, e.Name))
		if err := c.authorizeResource(resource{arn: newARN, tags: e.Tags}); err != nil {
			return err
		}
		return c.s.cfg.Store.Rename(c.ctx, c.account, k, e.Name, name, path)
	})
}

func (c *call) listGroupsForUser(u *access.Entity) error {
	groups, err := c.s.cfg.Store.UserGroups(c.ctx, u)
	if err != nil {
		return err
	}
	return writePage(c, "Groups", groups, entityName, c.writeEntityMember)
}

func (c *call) getGroup(g *access.Entity) error {
	users, err := c.s.cfg.Store.Members(c.ctx, g)
	if err != nil {
		return err
	}
	c.writeEntity("Group", g)
	return writePage(c, "Users", users, entityName, c.writeEntityMember)
}

// membershipHandler returns a handler that calls apply for the requested group and user.
func membershipHandler(apply func(s *access.Store, ctx context.Context, account, group, user string) error) func(*call) error {
	return withParam("GroupName", func(c *call, group string) error {
		user, err := c.requiredParam("UserName")
		if err != nil {
			return err
		}
		return apply(c.s.cfg.Store, c.ctx, c.account, group, user)
	})
}

func (c *call) getRole() error { return c.writeRequestedEntity(access.Role) }

// modifyRole applies modify to the role specified in the request and stores the result.
func (c *call) modifyRole(modify func(e *access.Entity)) error {
	e, err := c.requestedEntity(access.Role)
	if err != nil {
		return err
	}
	return c.s.cfg.Store.UpdateRole(c.ctx, c.account, e.Name, modify)
}

func (c *call) updateRole() error {
	d, err := c.secondsParam("MaxSessionDuration")
	if err != nil {
		return err
	}
	signin, err := c.secondsParam("MaxSigninSessionDuration")
	if err != nil {
		return err
	}
	reset := c.param("ResetMaxSigninSessionDuration") == "true"
	if reset && signin > 0 {
		return newAPIError(access.CodeValidation, "MaxSigninSessionDuration and ResetMaxSigninSessionDuration cannot be specified together.")
	}
	c.out.hasResult = true
	return c.modifyRole(func(e *access.Entity) {
		if c.form.Has("Description") {
			e.Description = c.param("Description")
		}
		if d > 0 {
			e.MaxSession = d
		}
		if signin > 0 || reset {
			e.MaxSignin = signin
		}
	})
}

func (c *call) updateRoleDescription() error {
	if err := c.modifyRole(func(e *access.Entity) { e.Description = c.param("Description") }); err != nil {
		return err
	}
	return c.getRole()
}

func (c *call) updateAssumeRolePolicy() error {
	doc, err := c.policyParam("PolicyDocument")
	if err != nil {
		return err
	}
	return c.modifyRole(func(e *access.Entity) { e.Trust = doc })
}
