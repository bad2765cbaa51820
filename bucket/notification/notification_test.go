package notification

import (
	"slices"
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const hook = "<Queue>arn:aws:sqs:us-east-1:123456789012:hook</Queue>"

func config(rules string) string {
	return "<NotificationConfiguration>" + rules + "</NotificationConfiguration>"
}

// queueRule returns a QueueConfiguration for the space-separated events, with filters such as
// "prefix=a".
func queueRule(events string, filters ...string) string {
	var b strings.Builder
	b.WriteString("<QueueConfiguration>" + hook)
	for _, e := range strings.Fields(events) {
		b.WriteString("<Event>" + e + "</Event>")
	}
	b.WriteString("<Filter><S3Key>")
	for _, f := range filters {
		name, value, _ := strings.Cut(f, "=")
		b.WriteString("<FilterRule><Name>" + name + "</Name><Value>" + value + "</Value></FilterRule>")
	}
	b.WriteString("</S3Key></Filter></QueueConfiguration>")
	return b.String()
}

func mustParse(t *testing.T, doc string) *Config {
	t.Helper()
	c, err := Parse(doc)
	if err != nil {
		t.Fatalf("%s: %v", doc, err)
	}
	return c
}

func TestMatchByEventAndFilter(t *testing.T) {
	c := mustParse(t, config(
		queueRule("s3:ObjectCreated:* s3:ObjectRemoved:Delete", "prefix=photos/", "suffix=.jpg")+
			queueRule("s3:ObjectCreated:Put", "Prefix=docs/")+
			queueRule("s3:ObjectTagging:*", "prefix=two+words/", "suffix=%C3%A9")))
	for _, row := range []struct {
		event, key string
		want       int // rule index, or -1 for no match
	}{
		{ObjectCreatedPut, "photos/a.jpg", 0},
		{ObjectCreatedMultipart, "photos/a.jpg", 0},
		{ObjectRemovedDelete, "photos/a.jpg", 0},
		{ObjectRemovedMarker, "photos/a.jpg", -1},
		{ObjectCreatedPut, "photos/a.png", -1},
		{ObjectCreatedPut, "photo/a.jpg", -1},
		{ObjectCreatedPut, "docs/a", 1},
		{ObjectCreatedCopy, "docs/a", -1},
		{ObjectTaggingPut, "two words/é", 2},
		{ObjectTaggingPut, "two+words/%C3%A9", 2},
		{"", "docs/a", -1},
	} {
		got := c.Match(row.event, row.key)
		if row.want < 0 && got != nil || row.want >= 0 && !slices.Equal(got, []*Rule{&c.Rules[row.want]}) {
			t.Errorf("%s of %q: %v, want rule %d", row.event, row.key, got, row.want)
		}
	}
	if (*Config)(nil).Match(ObjectCreatedPut, "a") != nil {
		t.Error("nil Config matched an event")
	}
}

func TestParseTargetARN(t *testing.T) {
	for _, row := range []struct{ arn, service, want string }{
		{"arn:aws:sqs:eu-west-1:123456789012:hook", "sqs", "hook"},
		{"arn:aws:sqs:::hook_2", "sqs", "hook_2"},
		{"arn:aws-cn:sns:x:1:topic", "sns", "topic"},
		{"arn:minio:sqs::PRIMARY:webhook", "sqs", "PRIMARY"},
		{"arn:minio:sqs:us-east-1:1:kafka", "sns", "1"},
		{"arn:aws:lambda:us-east-1:1:function:resize", "lambda", "resize"},
		{"arn:aws:lambda:us-east-1:1:function:resize:7", "lambda", "resize"},
		{"arn:aws:lambda:us-east-1:1:resize", "lambda", ""},
		{"arn:aws:sns:us-east-1:1:hook", "sqs", ""},
		{"arn:aws:sqs:us-east-1:1:a/b", "sqs", ""},
		{"arn:aws:sqs:us-east-1:1:", "sqs", ""},
		{"hook", "sqs", ""},
		{"", "sqs", ""},
	} {
		if got, ok := parseTargetARN(row.arn, row.service); ok != (row.want != "") || ok && got != row.want {
			t.Errorf("%s: %q, %v; want %q", row.arn, got, ok, row.want)
		}
	}
}

func TestParseErrors(t *testing.T) {
	for _, row := range []struct {
		doc  string
		kind kind.Kind
		says string
	}{
		{config("<EventBridgeConfiguration/>"), kind.NotImplemented, "EventBridge"},
		{config(queueRule("s3:ObjectRestore:Completed")), kind.NotImplemented, "s3:ObjectRestore:Completed"},
		{config(queueRule("s3:ReducedRedundancyLostObject")), kind.NotImplemented, "s3:ReducedRedundancyLostObject"},
		{config(queueRule("s3:ObjectCreated:Put ObjectCreated:Put")), kind.InvalidArgument, msgEvent},
		{config(queueRule("s3:*")), kind.InvalidArgument, msgEvent},
		{config(queueRule("s3:Object*")), kind.InvalidArgument, msgEvent},
		{config(queueRule("")), kind.MalformedXML, "no Event"},
		{config("<QueueConfiguration><Event>s3:ObjectCreated:*</Event></QueueConfiguration>"), kind.MalformedXML, "no Queue"},
		{config("<QueueConfiguration><Queue>x</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration>"), kind.InvalidArgument, msgNoARN},
		{config("<QueueConfiguration><Queue>arn:aws:sns:us-east-1:1:x</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration>"), kind.InvalidArgument, msgARN},
		{config(queueRule("s3:ObjectCreated:*", "infix=a")), kind.InvalidArgument, "either prefix or suffix"},
		{config(queueRule("s3:ObjectCreated:*", "prefix=a", "Prefix=b")), kind.InvalidArgument, "more than one prefix"},
		{config(queueRule("s3:ObjectCreated:*", "suffix="+strings.Repeat("a", 1025))), kind.InvalidArgument, "1024 bytes"},
		{config(queueRule("s3:ObjectCreated:*") + queueRule("s3:ObjectCreated:Put")), kind.InvalidArgument, msgOverlap},
		{config(queueRule("s3:ObjectCreated:*", "prefix=a") + queueRule("s3:ObjectCreated:Put", "prefix=ab", "suffix=c")), kind.InvalidArgument, msgOverlap},
		{config(strings.Repeat("<QueueConfiguration><Id>one</Id>"+hook+"<Event>s3:ObjectCreated:*</Event></QueueConfiguration>", 2)), kind.InvalidArgument, "IDs must be unique"},
		{config(strings.Repeat(queueRule("s3:ObjectCreated:*"), MaxRules+1)), kind.InvalidArgument, "at most 100"},
	} {
		if _, err := Parse(row.doc); !kind.Is(err, row.kind) || !strings.Contains(err.Error(), row.says) {
			t.Errorf("%.200s: %v, want %q", row.doc, err, row.says)
		}
	}
}

func TestParseAcceptsDisjointRules(t *testing.T) {
	mustParse(t, config(queueRule("s3:ObjectCreated:*", "prefix=a")+queueRule("s3:ObjectCreated:*", "prefix=b")+queueRule("s3:ObjectRemoved:*")))
	mustParse(t, config(queueRule("s3:ObjectCreated:*", "suffix=.jpg")+queueRule("s3:ObjectCreated:*", "suffix=.png")))
}

func TestWildcardsMatchOnlyInBoundRules(t *testing.T) {
	for _, row := range []struct {
		prefix, suffix, key string
		want                bool
	}{
		{"", ".*", "a.jpg", true},
		{"", ".*", "ajpg", false},
		{"*", "", "a\nb", true},
		{"a*b", "", "a/x/bc", true},
		{"a*b", "", "xab", false},
		{"in/", ".j?g", "in/é.jég", true},
		{"in/", ".j?g", "in/a.jpeg", false},
		{`a\*(`, "", `a\b(`, true},
	} {
		c := mustParse(t, config(queueRule("s3:ObjectCreated:*", "prefix="+row.prefix, "suffix="+row.suffix)))
		if c.Match(ObjectCreatedPut, row.key) != nil {
			t.Errorf("%+v matches without BindMinIO", row)
		}
		c.Rules[0].BindMinIO("other")
		stored := xmlio.Marshal(c)
		if got := mustParse(t, stored).Match(ObjectCreatedPut, row.key); (got != nil) != row.want || row.want && got[0].Target != "other" {
			t.Errorf("%+v: matched %v", row, got)
		}
		if _, err := ParseRequest(stored); !kind.Is(err, kind.MalformedXML) {
			t.Errorf("a client can bind a rule: %v", err)
		}
	}
}

// FuzzConfig checks that a document has one canonical form, and that no event matches two rules
// for targets in AWS's format.
func FuzzConfig(f *testing.F) {
	f.Add(config(queueRule("s3:ObjectCreated:*", "prefix=a")+queueRule("s3:ObjectCreated:*", "prefix=b%2B", "suffix=+")), "b+ ")
	f.Add(config("<TopicConfiguration><Id>x</Id><Topic>arn:aws:sns:::t</Topic><Event>s3:ObjectRemoved:*</Event></TopicConfiguration>"+queueRule("s3:ObjectAcl:Put")), "a")
	f.Add(config(""), "")
	f.Fuzz(func(t *testing.T, doc, key string) {
		c, err := Parse(doc)
		if err != nil {
			return
		}
		text := xmlio.Marshal(c)
		again, err := Parse(text)
		if err != nil || xmlio.Marshal(again) != text {
			t.Fatalf("%q became %v, %v", text, again, err)
		}
		for _, event := range supportedEvents {
			var first *Rule
			for i := range c.Rules {
				r := &c.Rules[i]
				if r.minio || !r.matchesEvent(event) || !r.matchesKey(key) {
					continue
				}
				if first != nil {
					t.Fatalf("%s for key %q matches both %q and %q", event, key, first.ID, r.ID)
				}
				first = r
			}
		}
	})
}
