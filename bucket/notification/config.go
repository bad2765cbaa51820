// Package notification parses a bucket's NotificationConfiguration, which routes events to targets
// by event type and object key.
package notification

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/xmlio"
)

const (
	// MaxRules is the maximum number of notification rules per bucket, as on AWS.
	MaxRules = 100
	// MaxBytes is the maximum size of a document.
	MaxBytes = 256 << 10
)

// Config holds the notification rules of a bucket.
type Config struct {
	Rules []Rule
}

// Rule is one TopicConfiguration, QueueConfiguration or CloudFunctionConfiguration.
type Rule struct {
	ID     string // unique, never empty
	Kind   Kind
	ARN    string // as written in the document
	Target string // the target name from the ARN, or from BindMinIO
	Events []string
	// Filters holds the prefix and suffix filters in document order.
	Filters []Filter

	generatedID bool           // the document had no ID for the rule
	minio       bool           // set by BindMinIO
	pattern     *regexp.Regexp // nil unless minio is set and a filter has wildcards
}

// Kind is the AWS destination type of a rule. It does not affect delivery: a rule of any kind can
// refer to any target.
type Kind uint8

// Destination types, in the order in which S3 lists them.
const (
	Topic Kind = iota
	Queue
	Function
)

// elementNames holds the XML element names and the ARN service for a Kind.
type elementNames struct{ config, arn, service string }

func (k Kind) elementNames() elementNames {
	return [...]elementNames{
		{"TopicConfiguration", "Topic", "sns"}, {"QueueConfiguration", "Queue", "sqs"}, {"CloudFunctionConfiguration", "CloudFunction", "lambda"},
	}[k]
}

// Filter is one FilterRule.
type Filter struct {
	Suffix bool
	// Name is stored exactly as the client spelled it. AWS normalizes the name, but MinIO clients
	// look up rules using the spelling that they sent.
	Name  string
	Value string
}

// valueVariants returns the filter's value, and also the URL-decoded value if that is different.
// Both are needed because AWS expects special characters to be URL-encoded, while other servers
// take them literally.
func (f *Filter) valueVariants() []string {
	if plain, err := url.QueryUnescape(f.Value); err == nil && plain != f.Value {
		return []string{f.Value, plain}
	}
	return []string{f.Value}
}

func (f *Filter) matches(key string) bool {
	return slices.ContainsFunc(f.valueVariants(), func(text string) bool {
		if f.Suffix {
			return strings.HasSuffix(key, text)
		}
		return strings.HasPrefix(key, text)
	})
}

// Match returns the first matching rule for each target that subscribes to the event and key. The
// event name must be given without the "s3:" prefix.
func (c *Config) Match(event, key string) (rules []*Rule) {
	if c == nil || event == "" {
		return nil
	}
	for i := range c.Rules {
		r := &c.Rules[i]
		if r.matchesEvent(event) && r.matchesKey(key) && !slices.ContainsFunc(rules, func(other *Rule) bool { return other.Target == r.Target }) {
			rules = append(rules, r)
		}
	}
	return rules
}

func (r *Rule) matchesKey(key string) bool {
	return !slices.ContainsFunc(r.Filters, func(f Filter) bool { return !f.matches(key) }) || r.pattern != nil && r.pattern.MatchString(key)
}

// matchesEvent reports whether the rule subscribes to the given event.
func (r *Rule) matchesEvent(event string) bool {
	return slices.ContainsFunc(r.Events, func(pattern string) bool {
		pattern = strings.TrimPrefix(pattern, eventPrefix)
		if family, all := strings.CutSuffix(pattern, "*"); all {
			return strings.HasPrefix(event, family)
		}
		return event == pattern
	})
}

// WriteXML writes the NotificationConfiguration document to x.
func (c *Config) WriteXML(x *xmlio.Writer) {
	x.Root("NotificationConfiguration")
	for kind := Topic; kind <= Function; kind++ {
		for i := range c.Rules {
			if c.Rules[i].Kind == kind {
				c.Rules[i].WriteXML(x)
			}
		}
	}
	x.Close("NotificationConfiguration")
}

// WriteXML writes the rule's XML element to x.
func (r *Rule) WriteXML(x *xmlio.Writer) {
	names := r.Kind.elementNames()
	x.Open(names.config)
	x.Elem("Id", r.ID)
	x.Elem(names.arn, r.ARN)
	if r.minio {
		x.Elem(elementMinIOTarget, r.Target)
	}
	x.Elems("Event", r.Events)
	if len(r.Filters) > 0 {
		x.Open("Filter")
		x.Open("S3Key")
		for i := range r.Filters {
			x.Open("FilterRule")
			x.Elem("Name", r.Filters[i].Name)
			x.Elem("Value", r.Filters[i].Value)
			x.Close("FilterRule")
		}
		x.Close("S3Key")
		x.Close("Filter")
	}
	x.Close(names.config)
}
