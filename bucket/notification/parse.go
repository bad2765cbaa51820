package notification

import (
	"slices"
	"strings"
	"unicode/utf8"

	"holdfast/bucket/filter"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const (
	maxID    = 255  // characters
	maxValue = 1024 // maximum length of a prefix or suffix in bytes
	maxARN   = 2048 // bytes
	// maxAddedBytes is the space that a stored rule needs for a generated ID and elementMinIOTarget.
	maxAddedBytes = 256
)

// Error messages copied from AWS.
const (
	msgNoARN   = "The ARN could not be parsed"
	msgARN     = "A specified destination ARN does not exist or is not well-formed. Verify the destination ARN."
	msgEvent   = "A specified event is not supported for notifications."
	msgOverlap = "Configuration is ambiguously defined. Cannot have overlapping suffixes in two rules if the prefixes are overlapping for the same event type."
)

// Parse parses and validates a stored NotificationConfiguration document. If a rule has no ID,
// Parse derives one from the rule's content.
func Parse(doc string) (*Config, error) {
	c, err := parse(doc, true)
	if err != nil {
		return nil, err
	}
	return c, c.CheckOverlaps()
}

// ParseRequest is like Parse for a document from a client or another store. It accepts overlapping
// rules, because their validity depends on the targets. Before the configuration is stored, the
// caller must call BindMinIO for the rules that need it, and then CheckOverlaps.
func ParseRequest(doc string) (*Config, error) { return parse(doc, false) }

func parse(doc string, stored bool) (*Config, error) {
	limit := MaxBytes
	if stored {
		limit += MaxRules * maxAddedBytes
	}
	f, err := xmlio.DecodeFields(doc, "NotificationConfiguration", limit,
		"TopicConfiguration/*", "QueueConfiguration/*", "CloudFunctionConfiguration/*", "EventBridgeConfiguration/?")
	if err != nil {
		return nil, err
	}
	if f.Has("EventBridgeConfiguration") {
		return nil, kind.New(kind.NotImplemented, "EventBridgeConfiguration is not supported. Specify a target in a QueueConfiguration instead.")
	}
	c := &Config{}
	for k := Topic; k <= Function; k++ {
		for _, e := range f[k.elementNames().config] {
			if len(c.Rules) == MaxRules {
				return nil, invalidArgumentError("A bucket can have at most %d notification configurations.", MaxRules)
			}
			r, err := parseRule(e, k, stored)
			if err != nil {
				return nil, err
			}
			c.Rules = append(c.Rules, r)
		}
	}
	return c, c.assignIDs()
}

func invalidArgumentError(format string, args ...any) error {
	return kind.New(kind.InvalidArgument, format, args...)
}

func invalidArgumentValueError(name, value, format string, args ...any) error {
	return kind.WithDetails(invalidArgumentError(format, args...), "ArgumentName", name, "ArgumentValue", value)
}

func parseRule(e xmlio.Element, k Kind, stored bool) (r Rule, err error) {
	names := k.elementNames()
	list := []string{"Id?", names.arn, "Event+", "Filter/?"}
	if k == Function {
		list = append(list, "InvocationRole?") // from an older S3 API version; ignored
	}
	if stored {
		list = append(list, elementMinIOTarget+"?")
	}
	f, err := e.Fields(list...)
	if err != nil {
		return r, err
	}
	r = Rule{ID: f.Text("Id"), Kind: k, ARN: f.TrimmedText(names.arn)}
	if utf8.RuneCountInString(r.ID) > maxID {
		return r, invalidArgumentError("The maximum value for ID is %d characters", maxID)
	}
	if strings.Count(r.ARN, ":") < 5 || !strings.HasPrefix(r.ARN, "arn:") {
		return r, invalidArgumentValueError(names.arn, r.ARN, "%s", msgNoARN)
	}
	var ok bool
	if r.Target, ok = parseTargetARN(r.ARN, names.service); !ok {
		return r, invalidArgumentValueError(names.arn, r.ARN, "%s", msgARN)
	}
	for _, e := range f["Event"] {
		name := e.TrimmedText()
		if len(expandEvent(name)) == 0 {
			if reason := unsupportedReason(name); reason != "" {
				return r, kind.New(kind.NotImplemented, "The event %s is not supported: %s.", name, reason)
			}
			return r, invalidArgumentValueError("Event", name, "%s", msgEvent)
		}
		if !slices.Contains(r.Events, name) {
			r.Events = append(r.Events, name)
		}
	}
	for _, e := range f["Filter"] {
		if r.Filters, err = parseFilter(e); err != nil {
			return r, err
		}
	}
	if f.Has(elementMinIOTarget) {
		r.BindMinIO(f.Text(elementMinIOTarget))
	}
	return r, nil
}

// parseTargetARN extracts the target name from arn:aws:sqs:REGION:ACCOUNT:NAME or from MinIO's
// arn:minio:sqs:REGION:NAME:KIND.
func parseTargetARN(arn, service string) (name string, ok bool) {
	if len(arn) > maxARN {
		return "", false
	}
	part := strings.Split(arn, ":")
	switch {
	case len(part) < 6 || part[0] != "arn":
		return "", false
	case part[1] == "minio" && len(part) == 6 && part[2] == "sqs" && part[5] != "":
		name = part[4]
	case part[1] == "minio" || part[1] == "" || part[2] != service:
		return "", false
	// A Lambda ARN may end with a function version.
	case service == "lambda" && (len(part) == 7 || len(part) == 8) && part[5] == "function":
		name = part[6]
	case service != "lambda" && len(part) == 6:
		name = part[5]
	}
	return name, IsValidTargetName(name)
}

// Region returns the region in the rule's ARN, which may be empty.
func (r *Rule) Region() string { return strings.Split(r.ARN, ":")[3] }

// maxTargetName is the maximum length of a target name, the same as for an SQS queue.
const maxTargetName = 80

// IsValidTargetName reports whether name is a valid target name. Target names must be usable in an
// ARN.
func IsValidTargetName(name string) bool {
	return name != "" && len(name) <= maxTargetName && !strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
	})
}

func parseFilter(e xmlio.Element) (filters []Filter, err error) {
	f, err := e.Fields("S3Key/?")
	if err != nil {
		return nil, err
	}
	for _, key := range f["S3Key"] {
		rules, err := key.Fields("FilterRule/*")
		if err != nil {
			return nil, err
		}
		for _, e := range rules["FilterRule"] {
			f, err := e.Fields("Name", "Value?")
			if err != nil {
				return nil, err
			}
			one := Filter{Name: f.TrimmedText("Name"), Value: f.Text("Value")}
			switch strings.ToLower(one.Name) {
			case "prefix":
			case "suffix":
				one.Suffix = true
			default:
				return nil, invalidArgumentValueError("FilterRule.Name", one.Name, "filter rule name must be either prefix or suffix")
			}
			if slices.ContainsFunc(filters, func(other Filter) bool { return other.Suffix == one.Suffix }) {
				return nil, invalidArgumentValueError("FilterRule.Name", one.Name, "Cannot specify more than one %s rule in a filter.", strings.ToLower(one.Name))
			}
			if len(one.Value) > maxValue {
				return nil, invalidArgumentValueError("FilterRule.Value", one.Value, "Size of filter rule value cannot exceed %d bytes in UTF-8 representation", maxValue)
			}
			filters = append(filters, one)
		}
	}
	return filters, nil
}

// assignIDs rejects duplicate IDs, and generates an ID for each rule that has none.
func (c *Config) assignIDs() error {
	ids := map[string]bool{}
	for i := range c.Rules {
		r := &c.Rules[i]
		if r.ID != "" && ids[r.ID] {
			return invalidArgumentValueError("Id", r.ID, "Same ID used for multiple configurations. IDs must be unique")
		}
		ids[r.ID] = true
	}
	for i := range c.Rules {
		if r := &c.Rules[i]; r.ID == "" {
			r.ID, r.generatedID = filter.RuleID(r, ids), true
		}
	}
	return nil
}

// overlaps reports whether a single event could match both rules.
func (r *Rule) overlaps(other *Rule) bool {
	shared := slices.ContainsFunc(supportedEvents, func(event string) bool { return r.matchesEvent(event) && other.matchesEvent(event) })
	return shared && anyOverlap(r.filterValues(false), other.filterValues(false), strings.HasPrefix) && anyOverlap(r.filterValues(true), other.filterValues(true), strings.HasSuffix)
}

// filterValues returns the literal and URL-decoded values of the rule's prefix filter, or of its
// suffix filter if suffix is true.
func (r *Rule) filterValues(suffix bool) []string {
	for i := range r.Filters {
		if r.Filters[i].Suffix == suffix {
			return r.Filters[i].valueVariants()
		}
	}
	return []string{""}
}

func anyOverlap(a, b []string, hasAffix func(string, string) bool) bool {
	return slices.ContainsFunc(a, func(x string) bool {
		return slices.ContainsFunc(b, func(y string) bool { return hasAffix(x, y) || hasAffix(y, x) })
	})
}
