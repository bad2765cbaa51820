// Package filter selects the objects that a lifecycle or replication rule applies to, by prefix,
// tags and size.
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
const None = -1

// Filter matches objects that satisfy all of its conditions. An empty filter matches every object.
type Filter struct {
	HasPrefix bool // the document has a Prefix element, possibly empty
	Prefix    string
	Tags      tagging.Set
	Greater   int64 // in bytes, or NoSize
	Less      int64
}

// FromPrefix returns a filter that matches on prefix only.
func OfPrefix(prefix string) (Filter, error) {
	if len(prefix) > maxPrefix {
		return Filter{}, kind.New(kind.InvalidRequest, "The maximum size of a prefix is %d.", maxPrefix)
	}
	return Filter{HasPrefix: true, Prefix: prefix, Greater: None, Less: None}, nil
}

// Parse parses a Filter element. AWS accepts multiple conditions only inside an And element. Parse
// also accepts them outside it, for compatibility with s3-tests and other servers. All conditions
// apply.
func Parse(e xmlio.Element, sizes bool) (Filter, error) {
	fl := Filter{Greater: None, Less: None}
	within, beside := []string{"Prefix?", "Tag/*"}, []string{"Prefix?", "Tag/?", "And/?"}
	if sizes {
		within = append(within, "ObjectSizeGreaterThan?", "ObjectSizeLessThan?")
		beside = append(beside, within[2:]...)
	}
	f, err := e.Fields(beside...)
	if err != nil {
		return fl, err
	}
	if !sizes { // MinIO clients send empty And and Tag elements in every replication rule
		f["And"], f["Tag"] = slices.DeleteFunc(f["And"], empty), slices.DeleteFunc(f["Tag"], empty)
		if len(f["And"])+len(f["Tag"]) > 0 && f.Text("Prefix") == "" {
			delete(f, "Prefix")
		}
	}
	if err := fl.add(f); err != nil {
		return fl, err
	}
	for _, and := range f["And"] {
		f, err := and.Fields(within...)
		if err != nil {
			return fl, err
		}
		if len(f) == 0 || len(f) == 1 && len(f["Tag"]) < 2 {
			return fl, xmlio.Invalid("And must contain at least two conditions; specify a single condition without And")
		}
		if err := fl.add(f); err != nil {
			return fl, err
		}
	}
	if fl.Less != None && fl.Less <= fl.Greater {
		return fl, kind.New(kind.InvalidRequest, "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.")
	}
	return fl, nil
}

func empty(e xmlio.Element) bool {
	_, err := e.Fields()
	return err == nil
}

// addConditions adds the conditions in f to the filter.
func (fl *Filter) add(f xmlio.Fields) error {
	if f.Has("Prefix") {
		p, err := OfPrefix(f.Text("Prefix"))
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
		t, err := tagging.ReadTag(e)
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
	if err := size(f, "ObjectSizeGreaterThan", 0, &fl.Greater); err != nil {
		return err
	}
	return size(f, "ObjectSizeLessThan", 1, &fl.Less)
}

func size(f xmlio.Fields, name string, least int64, to *int64) error {
	if !f.Has(name) {
		return nil
	}
	n, err := f.Int(name)
	switch {
	case err != nil:
		return err
	case n < least || n == math.MaxInt64:
		return kind.New(kind.InvalidRequest, "'%s' must be at least %d", name, least)
	case *to != None:
		return xmlio.Invalid("%s is specified more than once", name)
	}
	*to = n
	return nil
}

// HasSizeLimit reports whether the filter has a condition on object size.
func (fl *Filter) BySize() bool { return fl.Greater != None || fl.Less != None }

// MatchesKey reports whether key starts with the filter's prefix.
func (fl *Filter) MatchesKey(key string) bool { return strings.HasPrefix(key, fl.Prefix) }

// Matches reports whether an object with the given key, size in bytes and tags matches the filter.
func (fl *Filter) Matches(key string, size int64, tags tagging.Set) bool {
	return fl.MatchesKey(key) && tags.Contains(fl.Tags) && (fl.Greater == None || size > fl.Greater) && (fl.Less == None || size < fl.Less)
}

// WriteXML writes the Filter element to x. Multiple conditions are wrapped in an And element.
func (fl *Filter) WriteXML(x *xmlio.Writer) {
	n := len(fl.Tags)
	for _, given := range []bool{fl.HasPrefix, fl.Greater != None, fl.Less != None} {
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
	if fl.Greater != None {
		x.Number("ObjectSizeGreaterThan", fl.Greater)
	}
	if fl.Less != None {
		x.Number("ObjectSizeLessThan", fl.Less)
	}
	if n > 1 {
		x.Close("And")
	}
	x.Close("Filter")
}
