// Package cors parses a bucket's CORSConfiguration and computes CORS response headers. A value from
// the client is echoed in a response header only if it is syntactically valid for that header.
package cors

import (
	"math"
	"slices"
	"strings"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const (
	// MaxRules and MaxBytes are the S3 limits on the number of rules and the document size.
	MaxRules = 100
	MaxBytes = 64 << 10

	maxID = 255
)

// Config holds the CORS rules of a bucket in evaluation order.
type Config struct{ Rules []Rule }

// Rule allows requests from a set of origins. All slices are in document order.
type Rule struct {
	ID             string
	AllowedHeaders []string // each with at most one *
	AllowedMethods []string // GET, PUT, HEAD, POST or DELETE
	AllowedOrigins []string // each with at most one *
	ExposeHeaders  []string
	MaxAgeSeconds  int64 // -1 if unset
}

// Parse parses and validates a CORSConfiguration document.
func Parse(doc string) (*Config, error) {
	f, err := xmlio.DecodeFields(doc, "CORSConfiguration", MaxBytes, "CORSRule/+")
	if err != nil {
		return nil, err
	}
	if len(f["CORSRule"]) > MaxRules {
		return nil, kind.New(kind.InvalidRequest, "The number of CORS rules should not exceed allowed limit of %d rules.", MaxRules)
	}
	c := &Config{}
	for _, e := range f["CORSRule"] {
		r, err := parseRule(e)
		if err != nil {
			return nil, err
		}
		c.Rules = append(c.Rules, r)
	}
	return c, nil
}

func parseRule(e xmlio.Element) (Rule, error) {
	f, err := e.Fields("ID?", "AllowedHeader*", "AllowedMethod+", "AllowedOrigin+", "ExposeHeader*", "MaxAgeSeconds?")
	if err != nil {
		return Rule{}, err
	}
	r := Rule{
		ID: f.Text("ID"), AllowedHeaders: f.Texts("AllowedHeader"), AllowedMethods: f.Texts("AllowedMethod"),
		AllowedOrigins: f.Texts("AllowedOrigin"), ExposeHeaders: f.Texts("ExposeHeader"), MaxAgeSeconds: -1,
	}
	if f.Has("MaxAgeSeconds") {
		if r.MaxAgeSeconds, err = f.Int("MaxAgeSeconds"); err != nil {
			return Rule{}, err
		}
		if r.MaxAgeSeconds < 0 || r.MaxAgeSeconds > math.MaxInt32 {
			return Rule{}, xmlio.Invalid("MaxAgeSeconds must be between 0 and %[2]d, got %[1]d", r.MaxAgeSeconds, math.MaxInt32)
		}
	}
	return r, r.validate()
}

func (r *Rule) validate() error {
	if len([]rune(r.ID)) > maxID {
		return kind.New(kind.InvalidRequest, "ID length should not exceed allowed limit of %d", maxID)
	}
	for _, m := range r.AllowedMethods {
		if !isSupportedMethod(m) {
			return kind.New(kind.InvalidRequest, "Found unsupported HTTP method in CORS config. Unsupported method is %s", m)
		}
	}
	for _, o := range r.AllowedOrigins {
		if strings.Count(o, "*") > 1 {
			return kind.New(kind.InvalidRequest, "AllowedOrigin \"%s\" can not have more than one wildcard.", o)
		}
	}
	for _, h := range r.AllowedHeaders {
		if strings.Count(h, "*") > 1 {
			return kind.New(kind.InvalidRequest, "AllowedHeader \"%s\" can not have more than one wildcard.", h)
		}
		if !isToken(h) {
			return kind.New(kind.InvalidRequest, "AllowedHeader \"%s\" contains invalid character.", h)
		}
	}
	for _, h := range r.ExposeHeaders {
		if strings.Contains(h, "*") {
			return kind.New(kind.InvalidRequest, "ExposeHeader \"%s\" contains wildcard. We currently do not support wildcard for ExposeHeader.", h)
		}
		if !isToken(h) {
			return kind.New(kind.InvalidRequest, "ExposeHeader \"%s\" contains invalid character.", h)
		}
	}
	return nil
}

var supportedMethods = []string{"GET", "PUT", "HEAD", "POST", "DELETE"}

func isSupportedMethod(m string) bool { return slices.Contains(supportedMethods, m) }

// isToken reports whether s is a valid header name (RFC 9110, section 5.6.2).
func isToken(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		letter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
		return !letter && !strings.ContainsRune("!#$%&'*+-.^_`|~", r)
	})
}

// WriteXML writes the CORSConfiguration document to x.
func (c *Config) WriteXML(x *xmlio.Writer) {
	x.Root("CORSConfiguration")
	for i := range c.Rules {
		r := &c.Rules[i]
		x.Open("CORSRule")
		x.ElemIfNotEmpty("ID", r.ID)
		x.Elems("AllowedHeader", r.AllowedHeaders)
		x.Elems("AllowedMethod", r.AllowedMethods)
		x.Elems("AllowedOrigin", r.AllowedOrigins)
		x.Elems("ExposeHeader", r.ExposeHeaders)
		if r.MaxAgeSeconds >= 0 {
			x.Number("MaxAgeSeconds", r.MaxAgeSeconds)
		}
		x.Close("CORSRule")
	}
	x.Close("CORSConfiguration")
}
