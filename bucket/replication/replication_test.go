package replication

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const (
	role    = "<Role>arn:aws:iam::1:role/r</Role>"
	on      = "<Status>Enabled</Status>"
	bucket  = "<Bucket>arn:aws:s3:::copies</Bucket>"
	dest    = "<Destination>" + bucket + "</Destination>"
	markers = "<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>"
	tagged  = "<Filter><Tag><Key>k</Key><Value>v</Value></Tag></Filter>"
	kms     = "<SourceSelectionCriteria><SseKmsEncryptedObjects>" + on + "</SseKmsEncryptedObjects></SourceSelectionCriteria>"
	keyed   = "<EncryptionConfiguration><ReplicaKmsKeyID>arn:aws:kms:r:1:key/k</ReplicaKmsKeyID></EncryptionConfiguration>"
	badXML  = "300 The XML you provided was not well-formed or did not validate against our published schema"
	version = " for this version of Cross Region Replication configuration schema. Please refer to S3 Developer Guide for more information."
)

func document(rules ...string) string {
	return "<ReplicationConfiguration>" + role + "<Rule>" + strings.Join(rules, "</Rule><Rule>") + "</Rule></ReplicationConfiguration>"
}

func id(s string) string { return "<ID>" + s + "</ID>" }

func priorityElement(n int) string { return fmt.Sprintf("<Priority>%d</Priority>", n) }

func destinationElement(inside string) string {
	return "<Destination>" + bucket + inside + "</Destination>"
}

// rule returns the content of a rule with a Filter and Priority.
func rule(name string, priority int, filter, rest string) string {
	return id(name) + priorityElement(priority) + filter + on + rest
}

// formatError formats err as "kind message". It returns "" if err is nil.
func formatError(err error) string {
	if e := (*kind.Error)(nil); errors.As(err, &e) {
		text := fmt.Sprint(e.Kind, " ", e.Message)
		if reason, ok := strings.CutPrefix(text, badXML+": "); ok && reason != "" { // a reason is required
			return badXML
		}
		return strings.Replace(text, badXML, badXML+", without a reason", 1)
	}
	return ""
}

func TestParseRoundTrip(t *testing.T) {
	for _, in := range []string{
		rule("a", 1, "<Filter></Filter>", dest+markers),
		rule("a", 0, tagged, kms+"<ExistingObjectReplication>"+on+"</ExistingObjectReplication>"+destinationElement("<Account>1</Account><StorageClass>STANDARD</StorageClass>"+
			"<AccessControlTranslation><Owner>Destination</Owner></AccessControlTranslation>"+keyed+"<ReplicationTime>"+on+"<Time><Minutes>15</Minutes></Time></ReplicationTime>"+
			"<Metrics>"+on+"<EventThreshold><Minutes>15</Minutes></EventThreshold></Metrics>")+markers),
		id("a") + "<Prefix>x</Prefix><Status>Disabled</Status>" + dest,
		id("a") + "<Prefix></Prefix>" + on + dest,
		rule("a", 1, "<Filter><Prefix>x</Prefix></Filter>", "<SourceSelectionCriteria><ReplicaModifications>"+on+"</ReplicaModifications></SourceSelectionCriteria>"+destinationElement("<Metrics><Status>Disabled</Status></Metrics>")+
			strings.Replace(markers, "Disabled", "Enabled", 1)),
	} {
		c, err := Parse(document(in))
		if err != nil {
			t.Errorf("%s: %v", in, err)
			continue
		}
		want := `<?xml version="1.0" encoding="UTF-8"?>` + "\n" + strings.Replace(document(in), "Configuration>", `Configuration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`, 1)
		if got := xmlio.Marshal(c); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestParseErrors(t *testing.T) {
	ok := rule("a", 1, "<Filter/>", dest+markers)
	many := make([]string, 1001)
	for i := range many {
		many[i] = rule(fmt.Sprint(i), i, "<Filter/>", dest+markers)
	}
	for _, row := range []struct{ name, in, failure string }{
		{"thousand", document(many[:1000]...), ""},
		{"too many", document(many...), "110 The number of replication rules must not exceed the allowed limit of 1000 rules."},
		{"no rule", "<ReplicationConfiguration>" + role + "</ReplicationConfiguration>", badXML},
		{"no role", strings.Replace(document(ok), role, "", 1), badXML},
		{"bad role", strings.Replace(document(ok), "arn:aws:iam::1:role/r", "me", 1), "109 Invalid Role specified in replication configuration"},
		{"long ID", document(rule(strings.Repeat("i", 256), 1, "<Filter/>", dest+markers)), "109 The maximum value for ID is 255 characters"},
		{"same ID", document(ok, rule("a", 2, "<Filter/>", dest+markers)), "109 Rule Id must be unique. Found same Id for more than one rule"},
		{"same priority", document(ok, rule("b", 1, "<Filter/>", dest+markers)), "110 Found duplicate priority 1 in the replication configuration. Priority must be unique."},
		{"no priority", document("<Filter/>" + on + dest + markers), "110 Priority must be specified" + version},
		{"negative priority", document(rule("a", -1, "<Filter/>", dest+markers)), badXML},
		{"no DeleteMarkerReplication", document(rule("a", 1, "<Filter/>", dest)), "110 DeleteMarkerReplication must be specified" + version},
		{"markers by tag", document(rule("a", 1, tagged, dest+strings.Replace(markers, "Disabled", "Enabled", 1))),
			"110 Delete marker replication is not supported if any Tag filter is specified. Please refer to S3 Developer Guide for more information."},
		{"prefix and filter", document(rule("a", 1, "<Prefix/><Filter/>", dest+markers)), badXML},
		{"size", document(rule("a", 1, "<Filter><ObjectSizeLessThan>5</ObjectSizeLessThan></Filter>", dest+markers)), badXML},
		{"old with priority", document(rule("a", 1, "<Prefix/>", dest)), "110 Priority and DeleteMarkerReplication cannot be specified" + version},
		{"old and new", document(ok, "<Prefix/>"+on+dest), "110 All rules in the replication configuration must use the same schema version: either Filter and Priority, or Prefix only."},
		{"old, overlapping", document("<Prefix>ab</Prefix>"+on+dest, "<Prefix>c</Prefix>"+on+dest, "<Prefix>a</Prefix>"+on+dest), "110 Found overlapping prefixes 'a' and 'ab'"},
		{"old, different destinations", document("<Prefix>a</Prefix>"+on+dest, "<Prefix>b</Prefix>"+on+strings.Replace(dest, "copies", "others", 1)), "110 The destination bucket must be same for all rules"},
		{"bad status", document(strings.Replace(ok, "Enabled", "enabled", 1)), badXML},
		{"no status", document("<Prefix/>" + dest), badXML},
		{"no destination", document(rule("a", 1, "<Filter/>", markers)), badXML},
		{"no ARN", document(strings.Replace(ok, "arn:aws:s3:::copies", "copies", 1)), "109 Invalid bucket ARN"},
		{"no bucket", document(strings.Replace(ok, "arn:aws:s3:::copies", "arn:aws:s3:::", 1)), "109 Invalid bucket ARN"},
		{"bucket and key", document(strings.Replace(ok, "copies", "copies/x", 1)), "109 Invalid bucket ARN"},
		{"class", document(rule("a", 1, "<Filter/>", destinationElement("<StorageClass>TAPE</StorageClass>")+markers)), badXML},
		{"owner alone", document(rule("a", 1, "<Filter/>", destinationElement("<AccessControlTranslation><Owner>Destination</Owner></AccessControlTranslation>")+markers)), "110 Account must be specified if AccessControlTranslation is present"},
		{"other owner", document(rule("a", 1, "<Filter/>", destinationElement("<Account>1</Account><AccessControlTranslation><Owner>Me</Owner></AccessControlTranslation>")+markers)), badXML},
		{"KMS without key", document(rule("a", 1, "<Filter/>", kms+dest+markers)), "110 EncryptionConfiguration must be specified if SseKmsEncryptedObjects tag is enabled"},
		{"key without KMS", document(rule("a", 1, "<Filter/>", destinationElement(keyed)+markers)), "110 SseKmsEncryptedObjects must be enabled if EncryptionConfiguration is present"},
		{"other time", document(rule("a", 1, "<Filter/>", destinationElement("<ReplicationTime>"+on+"<Time><Minutes>5</Minutes></Time></ReplicationTime>")+markers)), "109 Time must be 15 minutes"},
		{"unknown", document(ok + "<Other/>"), badXML},
		{"no XML", "rules", badXML},
	} {
		if _, err := Parse(row.in); formatError(err) != row.failure {
			t.Errorf("%s: %v", row.name, err)
		}
	}
}

func TestParseGeneratesRuleIDs(t *testing.T) {
	c, err := Parse(document(priorityElement(1)+"<Filter/>"+on+dest+markers, priorityElement(2)+"<Filter/>"+on+dest+markers))
	if err != nil || c.Rules[0].ID == "" || c.Rules[1].ID == "" || c.Rules[0].ID == c.Rules[1].ID {
		t.Errorf("%+v, %v", c, err)
	}
}

// minio-go and mc send every element they support, even if it is empty. They also send
// DeleteReplication, which S3 does not define.
func TestParseMinIOClientRules(t *testing.T) {
	const unset = "<Status></Status>"
	sent := func(versions string) string {
		return document(id("a") + on + priorityElement(1) + markers + "<DeleteReplication>" + versions + "</DeleteReplication>" + dest +
			"<Filter><And></And><Tag></Tag></Filter><SourceSelectionCriteria><ReplicaModifications>" + unset + "</ReplicaModifications></SourceSelectionCriteria>" +
			"<ExistingObjectReplication>" + unset + "</ExistingObjectReplication>")
	}
	want, err := Parse(document(rule("a", 1, "<Filter/>", dest+markers)))
	if err != nil {
		t.Fatal(err)
	}
	for _, versions := range []string{unset, "<Status>Disabled</Status>", on} {
		if c, err := Parse(sent(versions)); err != nil || xmlio.Marshal(c) != xmlio.Marshal(want) {
			t.Errorf("DeleteReplication with %q: %+v, %v", versions, c, err)
		}
	}
	// For a remote destination bucket they send no role. A single tag comes with an empty prefix.
	noRole := strings.Replace(sent(on), role, "<Role></Role>", 1)
	if _, err := Parse(noRole); !kind.Is(err, kind.InvalidArgument) {
		t.Errorf("no role: %v", err)
	}
	noRole = strings.Replace(strings.Replace(noRole, "arn:aws:s3:::copies", "arn:minio:replication::dr:copies", 1), "<Filter><And></And><Tag></Tag>", "<Filter><Prefix></Prefix><And></And><Tag><Key>k</Key><Value>v</Value></Tag>", 1)
	c, err := Parse(noRole)
	if err != nil {
		t.Fatal(err)
	}
	if d := &c.Rules[0].Destination; d.TargetName() != "dr" || d.BucketName() != "copies" || !strings.Contains(xmlio.Marshal(c), tagged) {
		t.Errorf("%s", xmlio.Marshal(c))
	}
	if _, err := Parse(strings.Replace(sent(unset), markers, "<DeleteMarkerReplication>"+unset+"</DeleteMarkerReplication>", 1)); formatError(err) != "110 DeleteMarkerReplication must be specified"+version {
		t.Errorf("empty DeleteMarkerReplication status: %v", err)
	}
}

func FuzzReplication(f *testing.F) {
	for _, s := range []string{document(rule("a", 1, tagged, kms+destinationElement(keyed)+markers)), document("<Prefix>a</Prefix>"+on+dest, on+dest), document(rule("b", 7, "<Filter/>", destinationElement("<Metrics>"+on+"</Metrics>")+markers)),
		document(rule("c", 1, "<Filter><And/><Tag/></Filter>", dest+markers+"<DeleteReplication><Status/></DeleteReplication>"))} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, in string) {
		c, err := Parse(in)
		if err != nil {
			return
		}
		text := xmlio.Marshal(c)
		if again, err := Parse(text); err != nil || xmlio.Marshal(again) != text {
			t.Fatalf("%q became %+v, %v", text, again, err)
		}
	})
}
