package iam

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

const (
	defaultItems = 100
	maxItems     = 1000
	// maxMembers is the maximum number of members in a list parameter. No valid request reaches
	// this limit.
	maxMembers = 100
)

// formValues holds the parameters of a request.
type formValues struct {
	url.Values
	seen map[string]bool // records which parameters were read; nil except in tests
}

// Get returns the value of a parameter, or "" if it is absent.
func (v formValues) Get(name string) string {
	if v.seen != nil {
		v.seen[name] = true
	}
	return v.Values.Get(name)
}

func (c *call) param(name string) string { return c.form.Get(name) }

// requiredParam returns the value of a parameter, or an error if it is missing or empty.
func (c *call) requiredParam(name string) (string, error) {
	v := c.form.Get(name)
	if v == "" {
		return "", newAPIError(access.CodeValidation, "1 validation error detected: Value null at '%s' failed to satisfy constraint: Member must not be null", name)
	}
	return v, nil
}

// policyParam returns the policy document in a required parameter. The document is converted to
// UTF-8, and any byte order mark is removed.
func (c *call) policyParam(name string) (string, error) {
	v, err := c.requiredParam(name)
	if err != nil {
		return "", err
	}
	text, err := policy.DecodeText([]byte(v), policy.Identity)
	return string(text), err
}

// listParam returns the values of NAME.member.1, NAME.member.2 and so on. The optional suffix, such
// as ".Key", selects a field of each member.
func (c *call) listParam(name, suffix string) ([]string, error) {
	var out []string
	for i := 1; ; i++ {
		key := name + ".member." + strconv.Itoa(i) + suffix
		if !c.form.Has(key) {
			return out, nil
		}
		if i > maxMembers {
			return nil, newAPIError(access.CodeValidation, "%s has more than %d members.", name, maxMembers)
		}
		out = append(out, c.form.Get(key))
	}
}

// tagsParam parses the Tags list parameter.
func (c *call) tagsParam() ([]access.Tag, error) {
	keys, err := c.listParam("Tags", ".Key")
	if err != nil {
		return nil, err
	}
	out := make([]access.Tag, len(keys))
	for i, k := range keys {
		out[i] = access.Tag{Key: k, Value: c.form.Get("Tags.member." + strconv.Itoa(i+1) + ".Value")}
	}
	return out, nil
}

// tagKeysParam parses the TagKeys list parameter into tags without values.
func (c *call) tagKeysParam() ([]access.Tag, error) {
	keys, err := c.listParam("TagKeys", "")
	out := make([]access.Tag, len(keys))
	for i, k := range keys {
		out[i].Key = k
	}
	return out, err
}

// tagUpdater returns a function that applies a Tag* or Untag* request to an existing set of tags.
func (c *call) tagUpdater() (func(have []access.Tag) []access.Tag, error) {
	edit, read := access.MergeTags, c.tagsParam
	if strings.HasPrefix(c.action, "Untag") {
		edit, read = access.RemoveTags, c.tagKeysParam
	}
	tags, err := read()
	return func(have []access.Tag) []access.Tag { return edit(have, tags) }, err
}

// writePage sorts items by name, ignoring case, and writes the requested page. It then writes the
// marker for the next page.
func writePage[T any](c *call, element string, items []T, nameOf func(T) string, writeItem func(T)) error {
	part, next, err := c.paginate(len(items), func(i int) string { return nameOf(items[i]) })
	if err != nil {
		return err
	}
	writeList(c.out, element, part, func(i int) { writeItem(items[i]) })
	c.writePageMarker(next)
	return nil
}

// paginate sorts n items by name, ignoring case, and returns the indexes of the items on the
// requested page. The Marker and MaxItems parameters select the page. nextMarker identifies the
// following page, and is empty on the last page.
func (c *call) paginate(n int, nameAt func(i int) string) (indexes []int, nextMarker string, err error) {
	limit := defaultItems
	if v := c.param("MaxItems"); v != "" {
		if limit, err = strconv.Atoi(v); err != nil || limit < 1 || limit > maxItems {
			return nil, "", newAPIError(access.CodeValidation, "Value '%s' at 'maxItems' failed to satisfy constraint: Member must have value between 1 and %d", v, maxItems)
		}
	}
	order := func(a, b string) int {
		return cmp.Or(cmp.Compare(strings.ToLower(a), strings.ToLower(b)), cmp.Compare(a, b))
	}
	indexes = make([]int, n)
	for i := range indexes {
		indexes[i] = i
	}
	slices.SortFunc(indexes, func(a, b int) int { return order(nameAt(a), nameAt(b)) })
	if v := c.param("Marker"); v != "" {
		after, err := base64.RawURLEncoding.DecodeString(v)
		if err != nil {
			return nil, "", newAPIError(access.CodeValidation, "Invalid Marker.")
		}
		for len(indexes) > 0 && order(nameAt(indexes[0]), string(after)) <= 0 {
			indexes = indexes[1:]
		}
	}
	if len(indexes) > limit {
		indexes = indexes[:limit]
		nextMarker = base64.RawURLEncoding.EncodeToString([]byte(nameAt(indexes[limit-1])))
	}
	return indexes, nextMarker, nil
}

// writePageMarker writes the IsTruncated and Marker elements.
func (c *call) writePageMarker(nextMarker string) {
	c.out.Boolean("IsTruncated", nextMarker != "")
	c.out.ElemIfNotEmpty("Marker", nextMarker)
}
