// Package filter matches objects by key prefix, tags and size. Lifecycle and replication rules use
// filters to select the objects that they apply to.
package filter

import (
	"math"
	"slices"
	"strings"

	"holdfast/bucket/tagging"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// maxPrefix is the maximum length of an S3 key in bytes.
const maxPrefix = 1024

// NoSize marks a size limit as unset.
const NoSize = -1

// Filter matches objects that satisfy all of its conditions. An empty filter matches every object.
type Filter struct {
	HasPrefix bool // the document has a Prefix element, possibly empty
	Prefix    string
	Tags      tagging.Set
	Greater   int64 // in bytes, or NoSize
	Less      int64
}

// FromPrefix returns a filter that matches on prefix only.
func FromPrefix(prefix string) (Filter, error) {
	if len(prefix) > maxPrefix {
		return Filter{}, kind.New(kind.InvalidRequest, "The maximum size of a prefix is %d.", maxPrefix)
	}
	return Filter{HasPrefix: true, Prefix: prefix, Greater: NoSize, Less: NoSize}, nil
}

// Parse parses a Filter element. AWS accepts multiple conditions only inside an And element. For
// compatibility with s3-tests and other servers, Parse also accepts them at the top level. In
// either case, an object must satisfy all conditions.
func Parse(e xmlio.Element, allowSizes bool) (Filter, error) {
	fl := Filter{Greater: NoSize, Less: NoSize}
	insideAnd, topLevel := []string{"Prefix?", "Tag/*"}, []string{"Prefix?", "Tag/?", "And/?"}
	if allowSizes {
		insideAnd = append(insideAnd, "ObjectSizeGreaterThan?", "ObjectSizeLessThan?")
		topLevel = append(topLevel, insideAnd[2:]...)
	}
	f, err := e.Fields(topLevel...)
	if err != nil {
		return fl, err
	}
	if !allowSizes { // MinIO clients send empty And and Tag elements in every replication rule
		f["And"], f["Tag"] = slices.DeleteFunc(f["And"], isEmptyElement), slices.DeleteFunc(f["Tag"], isEmptyElement)
		if len(f["And"])+len(f["Tag"]) > 0 && f.Text("Prefix") == "" {
			delete(f, "Prefix")
		}
	}
	if err := fl.addConditions(f); err != nil {
		return fl, err
	}
	for _, and := range f["And"] {
		f, err := and.Fields(insideAnd...)
		if err != nil {
			return fl, err
		}
		if len(f) == 0 || len(f) == 1 && len(f["Tag"]) < 2 {
			return fl, xmlio.Invalid("the And element must contain at least two conditions; specify a single condition without And")
		}
		if err := fl.addConditions(f); err != nil {
			return fl, err
		}
	}
	if fl.Less != NoSize && fl.Less <= fl.Greater {
		return fl, kind.New(kind.InvalidRequest, "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.")
	}
	return fl, nil
}

func isEmptyElement(e xmlio.Element) bool {
	_, err := e.Fields()
	return err == nil
}

// addConditions adds the conditions in f to the filter.
func (fl *Filter) addConditions(f xmlio.Fields) error {
	if f.Has("Prefix") {
		p, err := FromPrefix(f.Text("Prefix"))
		switch {
		case err != nil:
			return err
		case strings.HasPrefix(p.Prefix, fl.Prefix):
			fl.Prefix = p.Prefix // the longer prefix implies the shorter one
		case !strings.HasPrefix(fl.Prefix, p.Prefix):
			return xmlio.Invalid("conflicting prefixes %.64q and %.64q", fl.Prefix, p.Prefix)
		}
		fl.HasPrefix = true
	}
	for _, e := range f["Tag"] {
		t, err := tagging.ParseTag(e)
		if err != nil {
			return err
		}
		if err := t.Validate(); err != nil {
			return err
		}
		if _, twice := fl.Tags.Get(t.Key); twice {
			return kind.New(kind.InvalidRequest, "Duplicate Tag Keys are not allowed.")
		}
		if len(fl.Tags) == tagging.MaxObjectTags {
			return xmlio.Invalid("a filter cannot have more than %d tags", tagging.MaxObjectTags)
		}
		fl.Tags = append(fl.Tags, t)
	}
	if err := parseSize(f, "ObjectSizeGreaterThan", 0, &fl.Greater); err != nil {
		return err
	}
	return parseSize(f, "ObjectSizeLessThan", 1, &fl.Less)
}

func parseSize(f xmlio.Fields, name string, minSize int64, dst *int64) error {
	if !f.Has(name) {
		return nil
	}
	n, err := f.Int(name)
	switch {
	case err != nil:
		return err
	case n < minSize || n == math.MaxInt64:
		return kind.New(kind.InvalidRequest, "'%s' must be at least %d", name, minSize)
	case *dst != NoSize:
		return xmlio.Invalid("%s is specified more than once", name)
	}
	*dst = n
	return nil
}

// HasSizeLimit reports whether the filter has a condition on object size.
func (fl *Filter) HasSizeLimit() bool { return fl.Greater != NoSize || fl.Less != NoSize }

// MatchesKey reports whether key starts with the filter's prefix.
func (fl *Filter) MatchesKey(key string) bool { return strings.HasPrefix(key, fl.Prefix) }

// Matches reports whether the filter matches an object with the given key, size and tags. The size
// is in bytes.
func (fl *Filter) Matches(key string, size int64, tags tagging.Set) bool {
	return fl.MatchesKey(key) && tags.Contains(fl.Tags) && (fl.Greater == NoSize || size > fl.Greater) && (fl.Less == NoSize || size < fl.Less)
}

// WriteXML writes the Filter element to x. Multiple conditions are wrapped in an And element.
func (fl *Filter) WriteXML(x *xmlio.Writer) {
	n := len(fl.Tags)
	for _, given := range []bool{fl.HasPrefix, fl.Greater != NoSize, fl.Less != NoSize} {
		if given {
			n++
		}
	}
	x.Open("Filter")
	if n > 1 {
		x.Open("And")
	}
	if fl.HasPrefix {
		x.Elem("Prefix", fl.Prefix)
	}
	for _, t := range fl.Tags {
		t.WriteXML(x)
	}
	if fl.Greater != NoSize {
		x.Number("ObjectSizeGreaterThan", fl.Greater)
	}
	if fl.Less != NoSize {
		x.Number("ObjectSizeLessThan", fl.Less)
	}
	if n > 1 {
		x.Close("And")
	}
	x.Close("Filter")
}
