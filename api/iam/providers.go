package iam

import (
	"slices"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/oidc"
	"holdfast/internal/redact"
)

const parameterProvider = "OpenIDConnectProviderArn"

// addProviderOperations adds to ops the operations that manage OpenID Connect providers.
func addProviderOperations(ops map[string]operation) {
	add := func(action string, do func(*call) error, changes bool) {
		ops["iam "+action] = operation{handle: do, resource: providerResource, mutates: changes}
	}
	ops["iam CreateOpenIDConnectProvider"] = operation{handle: (*call).createProvider, resource: newProviderResource, mutates: true}
	ops["iam ListOpenIDConnectProviders"] = operation{handle: (*call).listProviders}
	add("GetOpenIDConnectProvider", with((*call).requestedProvider, (*call).getProvider), false)
	add("DeleteOpenIDConnectProvider", withParam(parameterProvider, (*call).deleteProvider), true)
	add("UpdateOpenIDConnectProviderThumbprint", (*call).updateThumbprint, true)
	add("AddClientIDToOpenIDConnectProvider", withParam("ClientID", (*call).addClientID), true)
	add("RemoveClientIDFromOpenIDConnectProvider", withParam("ClientID", (*call).removeClientID), true)
	add("TagOpenIDConnectProvider", with((*call).tagUpdater, (*call).updateProviderTags), true)
	add("UntagOpenIDConnectProvider", with((*call).tagUpdater, (*call).updateProviderTags), true)
	add("ListOpenIDConnectProviderTags", with((*call).requestedProvider, (*call).listProviderTags), false)
}

// providerResource returns the resource for the provider specified in the request. It does not
// reject an invalid or unknown ARN, because the handler does so.
func providerResource(c *call) (resource, error) {
	r := resource{arn: c.param(parameterProvider)}
	p, err := c.s.cfg.Store.Provider(c.ctx, c.account, r.arn)
	if _, refused := access.AsError(err); err != nil && !refused {
		return r, err
	}
	if err == nil {
		r.tags = p.Tags
	}
	return r, nil
}

// issuerParam parses the Url parameter.
func (c *call) issuerParam() (string, error) {
	text, err := c.requiredParam("Url")
	if err != nil {
		return "", err
	}
	issuer, err := oidc.ParseIssuer(text)
	if err != nil {
		return "", newAPIError(access.CodeValidation, "Invalid Open ID Connect Provider URL (%v)", err)
	}
	return issuer, nil
}

// newProviderResource returns the resource for the provider that the request would create. It does
// not reject an invalid URL, because the handler does so.
func newProviderResource(c *call) (resource, error) {
	issuer, err := c.issuerParam()
	if err != nil {
		issuer = "https://" + redact.URL(c.param("Url"))
	}
	p := access.Provider{Account: c.account, Provider: oidc.Provider{Issuer: issuer}}
	return resource{arn: p.ARN()}, nil
}

func (c *call) createProvider() (err error) {
	p := access.Provider{Account: c.account}
	if p.Issuer, err = c.issuerParam(); err != nil {
		return err
	}
	if p.ClientIDs, err = c.listParam("ClientIDList", ""); err != nil {
		return err
	}
	if p.Thumbprints, err = c.listParam("ThumbprintList", ""); err != nil {
		return err
	}
	if p.Tags, err = c.tagsParam(); err != nil {
		return err
	}
	created, err := c.s.cfg.Store.CreateProvider(c.ctx, p)
	if err != nil {
		return err
	}
	c.out.Elem(parameterProvider, created.ARN())
	c.writeTags(created.Tags)
	return nil
}

func (c *call) listProviders() error {
	all, err := c.s.cfg.Store.Providers(c.ctx, c.account)
	if err != nil {
		return err
	}
	writeList(c.out, "OpenIDConnectProviderList", all, func(p *access.Provider) { c.out.Elem("Arn", p.ARN()) })
	return nil
}

func (c *call) requestedProvider() (*access.Provider, error) {
	arn, err := c.requiredParam(parameterProvider)
	if err != nil {
		return nil, err
	}
	return c.s.cfg.Store.Provider(c.ctx, c.account, arn)
}

func (c *call) getProvider(p *access.Provider) error {
	c.out.Elem("Url", strings.TrimPrefix(p.Issuer, "https://")) // AWS omits the scheme
	writeList(c.out, "ClientIDList", p.ClientIDs, c.out.Text)
	writeList(c.out, "ThumbprintList", p.Thumbprints, c.out.Text)
	c.out.writeDate("CreateDate", p.Created)
	c.writeTags(p.Tags)
	return nil
}

// deleteProvider deletes a provider. As on AWS, it succeeds if the provider does not exist.
func (c *call) deleteProvider(arn string) error {
	if err := c.s.cfg.Store.DeleteProvider(c.ctx, c.account, arn); !access.IsNotFound(err) {
		return err
	}
	return nil
}

func (c *call) modifyProvider(modify func(p *access.Provider)) error {
	arn, err := c.requiredParam(parameterProvider)
	if err != nil {
		return err
	}
	return c.s.cfg.Store.UpdateProvider(c.ctx, c.account, arn, modify)
}

func (c *call) updateThumbprint() error {
	prints, err := c.listParam("ThumbprintList", "")
	if err != nil {
		return err
	}
	return c.modifyProvider(func(p *access.Provider) { p.Thumbprints = slices.Clone(prints) })
}

// addClientID adds a client ID to a provider. As on AWS, it succeeds if the ID is already present.
func (c *call) addClientID(id string) error {
	return c.modifyProvider(func(p *access.Provider) {
		if !slices.Contains(p.ClientIDs, id) {
			p.ClientIDs = append(p.ClientIDs, id)
		}
	})
}

func (c *call) removeClientID(id string) error {
	return c.modifyProvider(func(p *access.Provider) {
		p.ClientIDs = slices.DeleteFunc(p.ClientIDs, func(have string) bool { return have == id })
	})
}

func (c *call) updateProviderTags(update func([]access.Tag) []access.Tag) error {
	return c.modifyProvider(func(p *access.Provider) { p.Tags = update(p.Tags) })
}

func (c *call) listProviderTags(p *access.Provider) error {
	return writePage(c, "Tags", p.Tags, tagName, c.writeTag)
}
