package iam

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"holdfast/identity/access"
)

// entityAndPolicyParam returns the entity specified in the request and the value of the required
// parameter that identifies a policy.
func (c *call) subject(k access.Kind, parameter string) (*access.Entity, string, error) {
	p, err := c.must(parameter)
	if err != nil {
		return nil, "", err
	}
	e, err := c.named(k)
	return e, p, err
}

func (c *call) putInline(k access.Kind) error {
	e, name, err := c.subject(k, "PolicyName")
	if err != nil {
		return err
	}
	doc, err := c.document("PolicyDocument")
	if err != nil {
		return err
	}
	return c.s.cfg.Store.PutInline(c.ctx, c.account, k, e.Name, name, doc)
}

func (c *call) getInline(k access.Kind) error {
	e, name, err := c.subject(k, "PolicyName")
	if err != nil {
		return err
	}
	doc, ok := e.Inline[name]
	if !ok {
		return fail(access.CodeNoSuchEntity, "The %s policy with name %s cannot be found.", k, name)
	}
	c.out.result = true
	c.out.Elem(title(k)+"Name", e.Name)
	c.out.Elem("PolicyName", name)
	c.out.document("PolicyDocument", doc)
	return nil
}

func (c *call) deleteInline(k access.Kind) error {
	e, name, err := c.subject(k, "PolicyName")
	if err != nil {
		return err
	}
	return c.s.cfg.Store.DeleteInline(c.ctx, c.account, k, e.Name, name)
}

func (c *call) listInline(k access.Kind) error {
	e, err := c.named(k)
	if err != nil {
		return err
	}
	return page(c, "PolicyNames", e.InlineNames(), func(s string) string { return s }, func(s string) { c.out.Elem("member", s) })
}

func (c *call) attach(k access.Kind) error {
	e, arn, err := c.subject(k, "PolicyArn")
	if err != nil {
		return err
	}
	return c.s.cfg.Store.Attach(c.ctx, c.account, k, e.Name, arn)
}

func (c *call) detach(k access.Kind) error {
	e, arn, err := c.subject(k, "PolicyArn")
	if err != nil {
		return err
	}
	return c.s.cfg.Store.Detach(c.ctx, c.account, k, e.Name, arn)
}

// listAttachedPolicies lists the managed policies attached to an entity, omitting deleted ones.
func (c *call) listAttached(k access.Kind) error {
	e, err := c.named(k)
	if err != nil {
		return err
	}
	var all []*access.Managed
	prefix := c.get("PathPrefix")
	for _, a := range e.Attached {
		if m, err := c.s.cfg.Store.Policy(c.ctx, c.account, a.ARN); err == nil && m.ID == a.ID && strings.HasPrefix(m.Path, prefix) {
			all = append(all, m)
		}
	}
	return page(c, "AttachedPolicies", all, policyName, func(m *access.Managed) {
		c.out.Open("member")
		c.out.Elem("PolicyName", m.Name)
		c.out.Elem("PolicyArn", m.ARN())
		c.out.Close("member")
	})
}

func policyName(m *access.Managed) string { return m.Name }

func (c *call) createPolicy() error {
	name, err := c.must("PolicyName")
	if err != nil {
		return err
	}
	doc, err := c.document("PolicyDocument")
	if err != nil {
		return err
	}
	m := access.Managed{Account: c.account, Name: name, Path: c.get("Path"), Description: c.get("Description")}
	if m.Tags, err = c.tags(); err != nil {
		return err
	}
	made, err := c.s.cfg.Store.CreatePolicy(c.ctx, m, doc)
	if err == nil {
		c.out.in("Policy", func() { c.policyFields(made, 0) })
	}
	return err
}

func (c *call) policyFields(m *access.Managed, holders int) {
	x := c.out
	x.Elem("PolicyName", m.Name)
	x.Elem("PolicyId", m.ID)
	x.Elem("Arn", m.ARN())
	x.Elem("Path", m.Path)
	x.Elem("DefaultVersionId", m.Default)
	x.Number("AttachmentCount", int64(holders))
	x.Number("PermissionsBoundaryUsageCount", 0)
	x.Boolean("IsAttachable", true)
	x.Some("Description", m.Description)
	x.date("CreateDate", m.Created)
	x.date("UpdateDate", m.Updated)
	if len(m.Tags) > 0 {
		c.writeTags(m.Tags)
	}
}

// requestedPolicy loads the managed policy specified by PolicyArn.
func (c *call) policy() (*access.Managed, error) {
	arn, err := c.must("PolicyArn")
	if err != nil {
		return nil, err
	}
	return c.s.cfg.Store.Policy(c.ctx, c.account, arn)
}

func (c *call) holders(m *access.Managed) ([]*access.Entity, error) {
	return c.s.cfg.Store.Holders(c.ctx, c.account, m)
}

func (c *call) getPolicy() error {
	m, err := c.policy()
	if err != nil {
		return err
	}
	holders, err := c.holders(m)
	if err == nil {
		c.out.in("Policy", func() { c.policyFields(m, len(holders)) })
	}
	return err
}

// boundariesOnly reports whether the request filters for permissions boundaries. Those are not
// supported, so such a list is always empty.
func (c *call) boundariesOnly() (bool, error) {
	switch v := c.get("PolicyUsageFilter"); v {
	case "", "PermissionsPolicy":
		return false, nil
	case "PermissionsBoundary":
		return true, nil
	default:
		return false, fail(access.CodeValidation, "Value '%s' at 'policyUsageFilter' failed to satisfy constraint: Member must satisfy enum value set: [PermissionsPolicy, PermissionsBoundary]", v)
	}
}

// listPolicies implements ListPolicies. Scope is All, AWS (the built-in policies) or Local.
func (c *call) listPolicies() error {
	scope := c.get("Scope")
	if scope != "" && scope != "All" && scope != "AWS" && scope != "Local" {
		return fail(access.CodeValidation, "Value '%s' at 'scope' failed to satisfy constraint: Member must satisfy enum value set: [All, AWS, Local]", scope)
	}
	none, err := c.boundariesOnly()
	if err != nil {
		return err
	}
	all, err := c.s.cfg.Store.Policies(c.ctx, c.account, slashed(c.get("PathPrefix")), scope != "AWS", scope != "Local")
	if err != nil {
		return err
	}
	attached, err := c.s.cfg.Store.Attached(c.ctx, c.account)
	if err != nil {
		return err
	}
	count := func(m *access.Managed) int { return attached[access.Attachment{ARN: m.ARN(), ID: m.ID}] }
	attachedOnly, kept := c.get("OnlyAttached") == "true", all[:0]
	for _, m := range all {
		if !none && (count(m) > 0 || !attachedOnly) {
			kept = append(kept, m)
		}
	}
	return page(c, "Policies", kept, policyName, func(m *access.Managed) {
		c.out.Open("member")
		c.policyFields(m, count(m))
		c.out.Close("member")
	})
}

func (c *call) deletePolicy() error {
	arn, err := c.must("PolicyArn")
	if err != nil {
		return err
	}
	return c.s.cfg.Store.DeletePolicy(c.ctx, c.account, arn, false)
}

func (c *call) writeVersion(m *access.Managed, v access.Version, withText bool) {
	if withText {
		c.out.document("Document", v.Document)
	}
	c.out.Elem("VersionId", v.ID)
	c.out.Boolean("IsDefaultVersion", v.ID == m.Default)
	c.out.date("CreateDate", v.Created)
}

func (c *call) createPolicyVersion() error {
	m, err := c.policy()
	if err != nil {
		return err
	}
	doc, err := c.document("PolicyDocument")
	if err != nil {
		return err
	}
	use := c.get("SetAsDefault") == "true"
	v, err := c.s.cfg.Store.AddVersion(c.ctx, c.account, m.ARN(), doc, use)
	if err != nil {
		return err
	}
	shown := *m
	if use {
		shown.Default = v.ID
	}
	c.out.in("PolicyVersion", func() { c.writeVersion(&shown, v, false) })
	return nil
}

func (c *call) listPolicyVersions() error {
	m, err := c.policy()
	if err != nil {
		return err
	}
	newestFirst := func(v access.Version) string {
		n, _ := strconv.Atoi(strings.TrimPrefix(v.ID, "v"))
		return fmt.Sprintf("%010d", math.MaxInt32-n)
	}
	return page(c, "Versions", m.Versions, newestFirst, func(v access.Version) {
		c.out.Open("member")
		c.writeVersion(m, v, false)
		c.out.Close("member")
	})
}

func (c *call) getPolicyVersion() error {
	m, err := c.policy()
	if err != nil {
		return err
	}
	name, err := c.must("VersionId")
	if err != nil {
		return err
	}
	v, ok := m.Version(name)
	if !ok {
		return fail(access.CodeNoSuchEntity, "Policy %s version %s does not exist or is not attachable.", m.ARN(), name)
	}
	c.out.in("PolicyVersion", func() { c.writeVersion(m, v, true) })
	return nil
}

func (c *call) setDefaultPolicyVersion() error { return c.onVersion(c.s.cfg.Store.UseVersion) }

func (c *call) deletePolicyVersion() error { return c.onVersion(c.s.cfg.Store.DeleteVersion) }

func (c *call) onVersion(f func(ctx context.Context, account, arn, version string) error) error {
	m, err := c.policy()
	if err != nil {
		return err
	}
	version, err := c.must("VersionId")
	if err != nil {
		return err
	}
	return f(c.ctx, c.account, m.ARN(), version)
}

func (c *call) listEntitiesForPolicy() error {
	m, err := c.policy()
	if err != nil {
		return err
	}
	holders, err := c.holders(m)
	if err != nil {
		return err
	}
	if none, err := c.boundariesOnly(); err != nil {
		return err
	} else if none {
		holders = nil
	}
	filter, prefix := c.get("EntityFilter"), c.get("PathPrefix")
	holders = slices.DeleteFunc(holders, func(e *access.Entity) bool {
		return filter != "" && filter != title(e.Kind) || !strings.HasPrefix(e.Path, prefix)
	})
	part, next, err := c.cut(len(holders), func(i int) string { return holders[i].Kind.String() + "/" + holders[i].Name })
	if err != nil {
		return err
	}
	for _, k := range []access.Kind{access.Group, access.User, access.Role} {
		c.out.in("Policy"+title(k)+"s", func() {
			for _, i := range part {
				if e := holders[i]; e.Kind == k {
					c.out.Open("member")
					c.out.Elem(title(k)+"Name", e.Name)
					c.out.Elem(title(k)+"Id", e.ID)
					c.out.Close("member")
				}
			}
		})
	}
	c.ends(next)
	return nil
}

func (c *call) retagPolicy() error {
	f, err := c.retagged()
	if err != nil {
		return err
	}
	m, err := c.policy()
	if err != nil {
		return err
	}
	return c.s.cfg.Store.RetagPolicy(c.ctx, c.account, m.ARN(), f)
}

func (c *call) listPolicyTags() error {
	m, err := c.policy()
	if err != nil {
		return err
	}
	return page(c, "Tags", m.Tags, tagName, c.writeTag)
}
