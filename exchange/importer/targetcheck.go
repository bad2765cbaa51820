package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/internal/plaintext"
)

// Targets finds this cluster's targets. It is implemented by *targets.Targets.
type Targets interface {
	// Resolve returns the event target for the name and kind in a rule's ARN.
	Resolve(ctx context.Context, name, kind string) (notification.Destination, error)
	// Find returns the name of the matching replication target, or "" if there is none.
	Find(ctx context.Context, name string) (string, error)
}

// noTargets is the default for Config.Targets.
type noTargets struct{}

func (noTargets) Resolve(context.Context, string, string) (notification.Destination, error) {
	return notification.Destination{}, nil
}
func (noTargets) Find(context.Context, string) (string, error) { return "", nil }

func missingTargetsError(commands []string) error {
	return fmt.Errorf("the rules reference targets that do not exist; before \"holdfast admin import switch\", run: %s", strings.Join(union(commands, nil), "; "))
}

// previewNotification returns an error if this cluster would reject the notification rules in f. It
// adds notes on the ways in which the events will differ from the source's.
func (i *Importer) previewNotification(ctx context.Context, src *remote, f *convertedSetting) error {
	config, err := notification.ParseRequest(string(f.text))
	if err != nil {
		return err
	}
	fromMinIO, err := src.isMinIO(ctx)
	if err != nil {
		return err
	}
	var missing, notes []string
	var regionErr error
	for n := range config.Rules {
		r := &config.Rules[n]
		to, err := i.cfg.Targets.Resolve(ctx, r.Target, r.TargetKind())
		switch {
		case err != nil:
			return err
		case to.Name == "":
			missing = append(missing, addTargetCommand(config, r, fromMinIO))
		case to.MinIO:
			r.BindMinIO(to.Name)
		case r.Region() != "" && r.Region() != i.cfg.Region:
			regionErr = fmt.Errorf("the region in %s differs from this cluster's region, %s", r.ARN, i.cfg.Region)
		}
		if fromMinIO {
			notes = append(notes, minioEventNotes(r, to)...)
		}
	}
	f.notes = append(f.notes, union(notes, nil)...)
	if len(missing) > 0 {
		return missingTargetsError(missing)
	}
	return cmp.Or(regionErr, config.CheckOverlaps(), config.CheckFanOut(0))
}

// addTargetCommand returns the command that creates the target of rule r in config.
func addTargetCommand(config *notification.Config, r *notification.Rule, fromMinIO bool) string {
	name, kind, format := r.Target, r.TargetKind(), ""
	if fromMinIO {
		format = " --format minio"
		if slices.ContainsFunc(config.Rules, func(other notification.Rule) bool { return other.Target == name && other.TargetKind() != kind }) {
			name = notification.QualifiedName(name, kind)
		}
	}
	return fmt.Sprintf("holdfast admin target add %s --kind %s --url URL",
		plaintext.ShellWord(name, "NAME"), plaintext.ShellWord(cmp.Or(kind, "KIND"), "KIND")) + format
}

// minioEventNotes describes how the events of a rule from MinIO will change.
func minioEventNotes(r *notification.Rule, to notification.Destination) []string {
	notes := []string{"messages do not include user metadata"}
	if to.Name != "" && !to.MinIO {
		notes = append(notes, fmt.Sprintf("target %s uses AWS's format, so messages lack EventName and Key, a test event is sent, "+
			"and * in a filter is literal: add the target again with --format minio", to.Name))
	}
	if slices.Contains(r.Events, "s3:ObjectCreated:*") {
		notes = append(notes, "s3:ObjectCreated:* does not include changes to tags, retention and legal holds: for tags, add s3:ObjectTagging:*")
	}
	if slices.ContainsFunc(r.Events, func(e string) bool { return strings.HasPrefix(e, "s3:ObjectRemoved:") }) {
		notes = append(notes, "s3:ObjectRemoved does not include deletions by lifecycle rules: add s3:LifecycleExpiration:*")
	}
	return notes
}

// previewReplication returns an error if the replication rules in f are invalid or reference a
// target that does not exist.
func (i *Importer) previewReplication(ctx context.Context, _ *remote, f *convertedSetting) error {
	config, err := replication.Parse(string(f.text))
	if err != nil {
		return err
	}
	var missing []string
	for n := range config.Rules {
		if !config.Rules[n].Enabled {
			continue
		}
		name := config.Rules[n].Destination.TargetName()
		if found, err := i.cfg.Targets.Find(ctx, name); err != nil {
			return err
		} else if found == "" {
			missing = append(missing, "holdfast admin target add "+plaintext.ShellWord(cmp.Or(name, "NAME"), "NAME")+" --kind s3 --url URL")
		}
	}
	if len(missing) > 0 {
		return missingTargetsError(missing)
	}
	return config.CheckFanOut("") // a rule can omit its target only if there is just one
}

// checkCombinedFanOut returns an error if a bucket's notification and replication rules together have
// too many targets.
func checkCombinedFanOut(notificationRules, replicationRules []byte) error {
	events, err := notification.ParseRequest(string(notificationRules))
	if err != nil {
		return err
	}
	replicas, err := replication.Parse(string(replicationRules))
	if err != nil {
		return err
	}
	n, _ := replicas.FanOut("")
	return events.CheckFanOut(n)
}
