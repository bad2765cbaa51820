package iam

import (
	"cmp"
	"strconv"

	"holdfast/identity/access"
)

// requestedEntity loads the user, group or role specified in the request.
func (c *call) named(k access.Kind) (*access.Entity, error) {
	name, err := c.must(title(k) + "Name")
	if err != nil {
		return nil, err
	}
	return c.s.cfg.Store.Get(c.ctx, c.account, k, name)
}

// createEntity implements CreateUser, CreateGroup and CreateRole.
func (c *call) create(k access.Kind) error {
	name, err := c.must(title(k) + "Name")
	if err != nil {
		return err
	}
	e := access.Entity{Kind: k, Account: c.account, Name: name, Path: c.get("Path")}
	if e.Tags, err = c.tags(); err != nil {
		return err
	}
	if k == access.Role {
		if e.Trust, err = c.document("AssumeRolePolicyDocument"); err != nil {
			return err
		}
		e.Description = c.get("Description")
		if e.MaxSession, err = c.seconds("MaxSessionDuration"); err != nil {
			return err
		}
		if e.MaxSignin, err = c.seconds("MaxSigninSessionDuration"); err != nil {
			return err
		}
	}
	made, err := c.s.cfg.Store.Create(c.ctx, e)
	if err == nil {
		c.describe(title(k), made)
	}
	return err
}

// secondsParam parses a parameter that holds a positive number of seconds. It returns 0 if the
// parameter is absent.
func (c *call) seconds(name string) (int, error) {
	v := c.get(name)
	if v == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n <= 0 {
		return 0, fail(access.CodeValidation, "Value '%s' at '%s' must be a positive number of seconds.", v, name)
	}
	return n, nil
}

// writeEntity writes e as an XML element with the given name.
func (c *call) describe(element string, e *access.Entity) {
	c.out.in(element, func() { c.fields(e, true) })
}

// writeEntityFields writes the fields of e. List responses omit the tags, as on AWS.
func (c *call) fields(e *access.Entity, withTags bool) {
	x := c.out
	x.Elem("Path", e.Path)
	x.Elem(title(e.Kind)+"Name", e.Name)
	x.Elem(title(e.Kind)+"Id", e.ID)
	x.Elem("Arn", e.ARN())
	x.date("CreateDate", e.Created)
	if e.Kind == access.Role {
		x.document("AssumeRolePolicyDocument", c.s.cfg.Store.TrustDocument(c.ctx, e))
		x.Some("Description", e.Description)
		x.Number("MaxSessionDuration", int64(e.MaxSession))
		if e.MaxSignin != 0 {
			x.Number("MaxSigninSessionDuration", int64(e.MaxSignin))
		}
	}
	if withTags && len(e.Tags) > 0 {
		c.writeTags(e.Tags)
	}
}

func (c *call) writeTags(tags []access.Tag) {
	c.out.in("Tags", func() {
		for _, t := range tags {
			c.writeTag(t)
		}
	})
}

func (c *call) writeTag(t access.Tag) {
	c.out.Open("member")
	c.out.Elem("Key", t.Key)
	c.out.Elem("Value", t.Value)
	c.out.Close("member")
}

// writeEntityMember writes e as a list member.
func (c *call) member(e *access.Entity) {
	c.out.Open("member")
	c.fields(e, false)
	c.out.Close("member")
}

func nameOf(e *access.Entity) string { return e.Name }

// deleteEntity implements DeleteUser, DeleteGroup and DeleteRole.
func (c *call) remove(k access.Kind) error {
	name, err := c.must(title(k) + "Name")
	if err != nil {
		return err
	}
	return c.s.cfg.Store.Delete(c.ctx, c.account, k, name, false)
}

// listEntities implements ListUsers, ListGroups and ListRoles.
func (c *call) listEntities(k access.Kind) error {
	all, err := c.s.cfg.Store.List(c.ctx, c.account, k, slashed(c.get("PathPrefix")))
	if err != nil {
		return err
	}
	return page(c, title(k)+"s", all, nameOf, c.member)
}

func (c *call) retag(k access.Kind) error {
	f, err := c.retagged()
	if err != nil {
		return err
	}
	e, err := c.named(k)
	if err != nil {
		return err
	}
	return c.s.cfg.Store.Retag(c.ctx, c.account, k, e.Name, f)
}

func tagName(t access.Tag) string { return t.Key }

func (c *call) listTags(k access.Kind) error {
	e, err := c.named(k)
	if err != nil {
		return err
	}
	return page(c, "Tags", e.Tags, tagName, c.writeTag)
}

// getUser implements GetUser. Without a UserName it describes the caller, who may be the root.
func (c *call) getUser() error {
	if c.get("UserName") == "" {
		switch {
		case c.who.IsRoot():
			c.out.in("User", func() {
				c.out.Elem("UserId", c.account)
				c.out.Elem("Arn", c.who.ARN)
				c.out.date("CreateDate", c.who.Account.Created)
			})
			return nil
		case c.who.Name == "":
			return fail(access.CodeValidation, "Must specify userName when calling with non-User credentials")
		}
		c.form.Set("UserName", c.who.Name)
	}
	e, err := c.named(access.User)
	if err == nil {
		c.describe("User", e)
	}
	return err
}

// renameHandler returns the handler for UpdateUser or UpdateGroup. Policies refer to users and
// groups by name, so the caller needs permission on both the old and the new ARN.
func rename(k access.Kind) func(*call) error {
	return func(c *call) error {
		e, err := c.named(k)
		if err != nil {
			return err
		}
		name, path := c.get("New"+title(k)+"Name"), c.get("NewPath")
		becomes := access.ARN(c.account, k.String(), cmp.Or(path, e.Path), cmp.Or(name, e.Name))
		if err := c.permit(resource{arn: becomes, tags: e.Tags}); err != nil {
			return err
		}
		return c.s.cfg.Store.Rename(c.ctx, c.account, k, e.Name, name, path)
	}
}

func (c *call) listGroupsForUser() error {
	u, err := c.named(access.User)
	if err != nil {
		return err
	}
	groups, err := c.s.cfg.Store.GroupsOf(c.ctx, u)
	if err != nil {
		return err
	}
	return page(c, "Groups", groups, nameOf, c.member)
}

func (c *call) getGroup() error {
	g, err := c.named(access.Group)
	if err != nil {
		return err
	}
	users, err := c.s.cfg.Store.Members(c.ctx, g)
	if err != nil {
		return err
	}
	c.describe("Group", g)
	return page(c, "Users", users, nameOf, c.member)
}

// groupAndUserParams returns the required GroupName and UserName parameters.
func (c *call) pair() (group, user string, err error) {
	if group, err = c.must("GroupName"); err == nil {
		user, err = c.must("UserName")
	}
	return group, user, err
}

func (c *call) addUserToGroup() error {
	group, user, err := c.pair()
	if err != nil {
		return err
	}
	return c.s.cfg.Store.Join(c.ctx, c.account, group, user)
}

func (c *call) removeUserFromGroup() error {
	group, user, err := c.pair()
	if err != nil {
		return err
	}
	return c.s.cfg.Store.Leave(c.ctx, c.account, group, user)
}

func (c *call) getRole() error {
	e, err := c.named(access.Role)
	if err == nil {
		c.describe("Role", e)
	}
	return err
}

// modifyRole applies f to the role specified in the request.
func (c *call) setRole(f func(e *access.Entity)) error {
	e, err := c.named(access.Role)
	if err != nil {
		return err
	}
	return c.s.cfg.Store.SetRole(c.ctx, c.account, e.Name, f)
}

func (c *call) updateRole() error {
	d, err := c.seconds("MaxSessionDuration")
	if err != nil {
		return err
	}
	signin, err := c.seconds("MaxSigninSessionDuration")
	if err != nil {
		return err
	}
	reset := c.get("ResetMaxSigninSessionDuration") == "true"
	if reset && signin > 0 {
		return fail(access.CodeValidation, "MaxSigninSessionDuration and ResetMaxSigninSessionDuration cannot be specified together.")
	}
	c.out.result = true
	return c.setRole(func(e *access.Entity) {
		if c.form.Has("Description") {
			e.Description = c.get("Description")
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
	if err := c.setRole(func(e *access.Entity) { e.Description = c.get("Description") }); err != nil {
		return err
	}
	return c.getRole()
}

func (c *call) updateAssumeRolePolicy() error {
	doc, err := c.document("PolicyDocument")
	if err != nil {
		return err
	}
	return c.setRole(func(e *access.Entity) { e.Trust = doc })
}
