package iam

import (
	"slices"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/oidc"
)

const parameterProvider = "OpenIDConnectProviderArn"

// addProviderOperations adds the operations on OpenID Connect providers.
func providerOperations(all map[string]operation) {
	add := func(action string, do func(*call) error, changes bool) {
		all["iam "+action] = operation{do: do, about: provider, changes: changes}
	}
	all["iam CreateOpenIDConnectProvider"] = operation{do: (*call).createProvider, about: newProvider, changes: true}
	all["iam ListOpenIDConnectProviders"] = operation{do: (*call).listProviders}
	add("GetOpenIDConnectProvider", (*call).getProvider, false)
	add("DeleteOpenIDConnectProvider", (*call).deleteProvider, true)
	add("UpdateOpenIDConnectProviderThumbprint", (*call).updateThumbprint, true)
	add("AddClientIDToOpenIDConnectProvider", (*call).addClientID, true)
	add("RemoveClientIDFromOpenIDConnectProvider", (*call).removeClientID, true)
	add("TagOpenIDConnectProvider", (*call).retagProvider, true)
	add("UntagOpenIDConnectProvider", (*call).retagProvider, true)
	add("ListOpenIDConnectProviderTags", (*call).listProviderTags, false)
}

// providerResource returns the provider specified in the request. An invalid or unknown ARN is left
// for the handler to reject.
func provider(c *call) (resource, error) {
	r := resource{arn: c.get(parameterProvider)}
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
func (c *call) issuer() (string, error) {
	text, err := c.must("Url")
	if err != nil {
		return "", err
	}
	issuer, err := oidc.ParseIssuer(text)
	if err != nil {
		return "", fail(access.CodeValidation, "Invalid Open ID Connect Provider URL (%v)", err)
	}
	return issuer, nil
}

// newProviderResource returns the provider that the request would create. An invalid URL is left
// for the handler to reject.
func newProvider(c *call) (resource, error) {
	issuer, err := c.issuer()
	if err != nil {
		issuer = "https://" + c.get("Url")
	}
	p := access.Provider{Account: c.account, Provider: oidc.Provider{Issuer: issuer}}
	return resource{arn: p.ARN()}, nil
}

func (c *call) createProvider() (err error) {
	p := access.Provider{Account: c.account}
	if p.Issuer, err = c.issuer(); err != nil {
		return err
	}
	if p.ClientIDs, err = c.list("ClientIDList", ""); err != nil {
		return err
	}
	if p.Thumbprints, err = c.list("ThumbprintList", ""); err != nil {
		return err
	}
	if p.Tags, err = c.tags(); err != nil {
		return err
	}
	made, err := c.s.cfg.Store.CreateProvider(c.ctx, p)
	if err != nil {
		return err
	}
	c.out.result = true
	c.out.Elem(parameterProvider, made.ARN())
	if len(made.Tags) > 0 {
		c.writeTags(made.Tags)
	}
	return nil
}

func (c *call) listProviders() error {
	all, err := c.s.cfg.Store.Providers(c.ctx, c.account)
	if err != nil {
		return err
	}
	c.out.in("OpenIDConnectProviderList", func() {
		for _, p := range all {
			c.out.Open("member")
			c.out.Elem("Arn", p.ARN())
			c.out.Close("member")
		}
	})
	return nil
}

func (c *call) namedProvider() (*access.Provider, error) {
	arn, err := c.must(parameterProvider)
	if err != nil {
		return nil, err
	}
	return c.s.cfg.Store.Provider(c.ctx, c.account, arn)
}

func (c *call) getProvider() error {
	p, err := c.namedProvider()
	if err != nil {
		return err
	}
	texts := func(element string, all []string) {
		c.out.in(element, func() {
			for _, s := range all {
				c.out.Elem("member", s)
			}
		})
	}
	c.out.result = true
	c.out.Elem("Url", strings.TrimPrefix(p.Issuer, "https://")) // as on AWS
	texts("ClientIDList", p.ClientIDs)
	texts("ThumbprintList", p.Thumbprints)
	c.out.date("CreateDate", p.Created)
	if len(p.Tags) > 0 {
		c.writeTags(p.Tags)
	}
	return nil
}

// deleteProvider deletes a provider. As on AWS, it succeeds if the provider does not exist.
func (c *call) deleteProvider() error {
	arn, err := c.must(parameterProvider)
	if err != nil {
		return err
	}
	if err = c.s.cfg.Store.DeleteProvider(c.ctx, c.account, arn); access.IsAbsent(err) {
		return nil
	}
	return err
}

func (c *call) setProvider(f func(p *access.Provider)) error {
	arn, err := c.must(parameterProvider)
	if err != nil {
		return err
	}
	return c.s.cfg.Store.SetProvider(c.ctx, c.account, arn, f)
}

func (c *call) updateThumbprint() error {
	prints, err := c.list("ThumbprintList", "")
	if err != nil {
		return err
	}
	return c.setProvider(func(p *access.Provider) { p.Thumbprints = slices.Clone(prints) })
}

// addClientID adds a client ID to a provider. As on AWS, it succeeds if the ID is already present.
func (c *call) addClientID() error {
	id, err := c.must("ClientID")
	if err != nil {
		return err
	}
	return c.setProvider(func(p *access.Provider) {
		if !slices.Contains(p.ClientIDs, id) {
			p.ClientIDs = append(p.ClientIDs, id)
		}
	})
}

func (c *call) removeClientID() error {
	id, err := c.must("ClientID")
	if err != nil {
		return err
	}
	return c.setProvider(func(p *access.Provider) {
		p.ClientIDs = slices.DeleteFunc(p.ClientIDs, func(have string) bool { return have == id })
	})
}

func (c *call) retagProvider() error {
	f, err := c.retagged()
	if err != nil {
		return err
	}
	return c.setProvider(func(p *access.Provider) { p.Tags = f(p.Tags) })
}

func (c *call) listProviderTags() error {
	p, err := c.namedProvider()
	if err != nil {
		return err
	}
	return page(c, "Tags", p.Tags, tagName, c.writeTag)
}
