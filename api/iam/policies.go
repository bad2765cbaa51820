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

func (c *call) putInlinePolicy(e *access.Entity, name string) error {
	doc, err := c.policyParam("PolicyDocument")
	if err != nil {
		return err
	}
	return c.s.cfg.Store.PutInline(c.ctx, c.account, e.Kind, e.Name, name, doc)
}

func (c *call) getInlinePolicy(e *access.Entity, name string) error {
	doc, ok := e.Inline[name]
	if !ok {
		return newAPIError(access.CodeNoSuchEntity, "The %s policy with name %s cannot be found.", e.Kind, name)
	}
	c.out.Elem(kindTitle(e.Kind)+"Name", e.Name)
	c.out.Elem("PolicyName", name)
	c.out.writeDocument("PolicyDocument", doc)
	return nil
}

func (c *call) deleteInlinePolicy(e *access.Entity, name string) error {
	return c.s.cfg.Store.DeleteInline(c.ctx, c.account, e.Kind, e.Name, name)
}

func (c *call) listInlinePolicies(e *access.Entity) error {
	return writePage(c, "PolicyNames", e.InlinePolicyNames(), func(s string) string { return s }, c.out.Text)
}

func (c *call) attachPolicy(e *access.Entity, arn string) error {
	return c.s.cfg.Store.Attach(c.ctx, c.account, e.Kind, e.Name, arn)
}

func (c *call) detachPolicy(e *access.Entity, arn string) error {
	return c.s.cfg.Store.Detach(c.ctx, c.account, e.Kind, e.Name, arn)
}

// listAttachedPolicies lists the managed policies attached to an entity. It omits policies that
// have been deleted.
func (c *call) listAttachedPolicies(e *access.Entity) error {
	var all []*access.ManagedPolicy
	prefix := c.param("PathPrefix")
	for _, a := range e.Attached {
		m, err := c.s.cfg.Store.Policy(c.ctx, c.account, a.ARN)
		if err != nil && !access.IsNotFound(err) {
			return err
		}
		if err == nil && m.ID == a.ID && strings.HasPrefix(m.Path, prefix) {
			all = append(all, m)
		}
	}
	return writePage(c, "AttachedPolicies", all, policyName, func(m *access.ManagedPolicy) {
		c.out.Elem("PolicyName", m.Name)
		c.out.Elem("PolicyArn", m.ARN())
	})
}

func policyName(m *access.ManagedPolicy) string { return m.Name }

func (c *call) createPolicy(name string) error {
	doc, err := c.policyParam("PolicyDocument")
	if err != nil {
		return err
	}
	m := access.ManagedPolicy{Account: c.account, Name: name, Path: c.param("Path"), Description: c.param("Description")}
	if m.Tags, err = c.tagsParam(); err != nil {
		return err
	}
	created, err := c.s.cfg.Store.CreatePolicy(c.ctx, m, doc)
	if err == nil {
		c.out.writeElement("Policy", func() { c.writePolicyFields(created, 0) })
	}
	return err
}

func (c *call) writePolicyFields(m *access.ManagedPolicy, attachments int) {
	x := c.out
	x.Elem("PolicyName", m.Name)
	x.Elem("PolicyId", m.ID)
	x.Elem("Arn", m.ARN())
	x.Elem("Path", m.Path)
	x.Elem("DefaultVersionId", m.Default)
	x.Number("AttachmentCount", int64(attachments))
	x.Number("PermissionsBoundaryUsageCount", 0)
	x.Boolean("IsAttachable", true)
	x.ElemIfNotEmpty("Description", m.Description)
	x.writeDate("CreateDate", m.Created)
	x.writeDate("UpdateDate", m.Updated)
	c.writeTags(m.Tags)
}

// requestedPolicy loads the managed policy specified by PolicyArn.
func (c *call) requestedPolicy() (*access.ManagedPolicy, error) {
	arn, err := c.requiredParam("PolicyArn")
	if err != nil {
		return nil, err
	}
	return c.s.cfg.Store.Policy(c.ctx, c.account, arn)
}

func (c *call) getPolicy(m *access.ManagedPolicy) error {
	holders, err := c.s.cfg.Store.EntitiesWithPolicy(c.ctx, c.account, m)
	if err == nil {
		c.out.writeElement("Policy", func() { c.writePolicyFields(m, len(holders)) })
	}
	return err
}

// wantsOnlyBoundaries reports whether the request asks only for policies that are used as
// permissions boundaries. Holdfast does not support permissions boundaries, so the result of such a
// request is always empty.
func (c *call) wantsOnlyBoundaries() (bool, error) {
	switch v := c.param("PolicyUsageFilter"); v {
	case "", "PermissionsPolicy":
		return false, nil
	case "PermissionsBoundary":
		return true, nil
	default:
		return false, newAPIError(access.CodeValidation, "Value '%s' at 'policyUsageFilter' failed to satisfy constraint: Member must satisfy enum value set: [PermissionsPolicy, PermissionsBoundary]", v)
	}
}

// listPolicies implements ListPolicies. The Scope parameter is "All", "AWS" (the built-in policies)
// or "Local".
func (c *call) listPolicies() error {
	scope := c.param("Scope")
	if scope != "" && scope != "All" && scope != "AWS" && scope != "Local" {
		return newAPIError(access.CodeValidation, "Value '%s' at 'scope' failed to satisfy constraint: Member must satisfy enum value set: [All, AWS, Local]", scope)
	}
	none, err := c.wantsOnlyBoundaries()
	if err != nil {
		return err
	}
	all, err := c.s.cfg.Store.Policies(c.ctx, c.account, pathOrRoot(c.param("PathPrefix")), scope != "AWS", scope != "Local")
	if err != nil {
		return err
	}
	attached, err := c.s.cfg.Store.AttachmentCounts(c.ctx, c.account)
	if err != nil {
		return err
	}
	count := func(m *access.ManagedPolicy) int { return attached[access.Attachment{ARN: m.ARN(), ID: m.ID}] }
	attachedOnly := c.param("OnlyAttached") == "true"
	kept := slices.DeleteFunc(all, func(m *access.ManagedPolicy) bool { return none || attachedOnly && count(m) == 0 })
	return writePage(c, "Policies", kept, policyName, func(m *access.ManagedPolicy) { c.writePolicyFields(m, count(m)) })
}

func (c *call) deletePolicy(arn string) error {
	return c.s.cfg.Store.DeletePolicy(c.ctx, c.account, arn, false)
}

func (c *call) writeVersion(m *access.ManagedPolicy, v access.Version, withDocument bool) {
	if withDocument {
		c.out.writeDocument("Document", v.Document)
	}
	c.out.Elem("VersionId", v.ID)
	c.out.Boolean("IsDefaultVersion", v.ID == m.Default)
	c.out.writeDate("CreateDate", v.Created)
}

func (c *call) createPolicyVersion(m *access.ManagedPolicy) error {
	doc, err := c.policyParam("PolicyDocument")
	if err != nil {
		return err
	}
	use := c.param("SetAsDefault") == "true"
	v, err := c.s.cfg.Store.AddVersion(c.ctx, c.account, m.ARN(), doc, use)
	if err != nil {
		return err
	}
	shown := *m
	if use {
		shown.Default = v.ID
	}
	c.out.writeElement("PolicyVersion", func() { c.writeVersion(&shown, v, false) })
	return nil
}

func (c *call) listPolicyVersions(m *access.ManagedPolicy) error {
	newestFirst := func(v access.Version) string {
		n, _ := strconv.Atoi(strings.TrimPrefix(v.ID, "v"))
		return fmt.Sprintf("%010d", math.MaxInt32-n)
	}
	return writePage(c, "Versions", m.Versions, newestFirst, func(v access.Version) { c.writeVersion(m, v, false) })
}

func (c *call) getPolicyVersion(m *access.ManagedPolicy) error {
	name, err := c.requiredParam("VersionId")
	if err != nil {
		return err
	}
	v, ok := m.Version(name)
	if !ok {
		return newAPIError(access.CodeNoSuchEntity, "Policy %s version %s does not exist or is not attachable.", m.ARN(), name)
	}
	c.out.writeElement("PolicyVersion", func() { c.writeVersion(m, v, true) })
	return nil
}

// policyVersionHandler returns a handler that calls apply for the requested policy version.
func policyVersionHandler(apply func(s *access.Store, ctx context.Context, account, arn, version string) error) func(*call, *access.ManagedPolicy) error {
	return func(c *call, m *access.ManagedPolicy) error {
		version, err := c.requiredParam("VersionId")
		if err != nil {
			return err
		}
		return apply(c.s.cfg.Store, c.ctx, c.account, m.ARN(), version)
	}
}

func (c *call) listEntitiesForPolicy(m *access.ManagedPolicy) error {
	holders, err := c.s.cfg.Store.EntitiesWithPolicy(c.ctx, c.account, m)
	if err != nil {
		return err
	}
	if none, err := c.wantsOnlyBoundaries(); err != nil {
		return err
	} else if none {
		holders = nil
	}
	filter, prefix := c.param("EntityFilter"), c.param("PathPrefix")
	holders = slices.DeleteFunc(holders, func(e *access.Entity) bool {
		return filter != "" && filter != kindTitle(e.Kind) || !strings.HasPrefix(e.Path, prefix)
	})
	part, next, err := c.paginate(len(holders), func(i int) string { return holders[i].Kind.String() + "/" + holders[i].Name })
	if err != nil {
		return err
	}
	for _, k := range []access.Kind{access.Group, access.User, access.Role} {
		ofKind := slices.DeleteFunc(slices.Clone(part), func(i int) bool { return holders[i].Kind != k })
		writeList(c.out, "Policy"+kindTitle(k)+"s", ofKind, func(i int) {
			c.out.Elem(kindTitle(k)+"Name", holders[i].Name)
			c.out.Elem(kindTitle(k)+"Id", holders[i].ID)
		})
	}
	c.writePageMarker(next)
	return nil
}

func (c *call) updatePolicyTags(update func([]access.Tag) []access.Tag) error {
	m, err := c.requestedPolicy()
	if err != nil {
		return err
	}
	return c.s.cfg.Store.UpdatePolicyTags(c.ctx, c.account, m.ARN(), update)
}

func (c *call) listPolicyTags(m *access.ManagedPolicy) error {
	return writePage(c, "Tags", m.Tags, tagName, c.writeTag)
}
