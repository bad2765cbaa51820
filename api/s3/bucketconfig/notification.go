package bucketconfig

import (
	"context"
	"strconv"
	"time"

	"holdfast/api/s3/params"
	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// Targets provides access to the event targets that the operator has defined.
type Targets interface {
	// Known reports whether the named target exists.
	Known(ctx context.Context, name string) (bool, error)
	// Permit returns an error if the account with the given ID is not allowed to send events to the
	// target. The bucket argument is always empty.
	Permit(ctx context.Context, name, account, bucket string) error
	// Test sends s3:TestEvent to a target.
	Test(ctx context.Context, name string, source *metapb.EventSource) error
}

// targetTestTimeout limits the total time for testing all targets of a notification configuration.
const targetTestTimeout = 20 * time.Second

const headerSkipValidation = "X-Amz-Skip-Destination-Validation"

// onPutNotification validates the targets of a new notification configuration. As on AWS, each
// target receives a test event.
func (s *Service) onPutNotification(ctx context.Context, r *Request, value xmlio.Writable, change *object.BucketChange) error {
	config := value.(*notification.Config)
	if len(config.Rules) == 0 {
		change.Documents[settingNotification] = nil
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, targetTestTimeout)
	defer cancel()
	tested, failures := map[string]bool{}, []string(nil)
	for i := range config.Rules {
		rule := &config.Rules[i]
		if region := rule.Region(); region != "" && region != r.Bucket.Region {
			return kind.WithDetails(kind.New(kind.InvalidArgument, "A specified destination is in a different region than the bucket. You must use a destination that resides in the same region as the bucket."),
				"ArgumentName", "Region", "ArgumentValue", region)
		}
		if tested[rule.Target] {
			continue
		}
		tested[rule.Target] = true
		reason, err := s.testTarget(ctx, r, rule)
		if err != nil {
			return err
		}
		if reason != "" {
			number := strconv.Itoa(len(failures)/4 + 1)
			failures = append(failures, "ArgumentName"+number, rule.ARN, "ArgumentValue"+number, reason)
			if ctx.Err() != nil { // the remaining tests would time out
				break
			}
		}
	}
	if len(failures) > 0 {
		return kind.WithDetails(kind.New(kind.InvalidArgument, "Unable to validate the following destination configurations"), failures...)
	}
	return nil
}

// testTarget returns the reason why the rule's target cannot be used, or "" if it can.
func (s *Service) testTarget(ctx context.Context, r *Request, rule *notification.Rule) (reason string, err error) {
	known := false
	if s.cfg.Targets != nil {
		if known, err = s.cfg.Targets.Known(ctx, rule.Target); err != nil {
			return "", err
		}
	}
	if !known {
		return `There is no target "` + rule.Target + `" on this server. An operator can define it with: holdfast admin target add`, nil
	}
	if err := s.authorizeTarget(ctx, r, s.cfg.Targets.Permit, rule.Target, ""); kind.Is(err, kind.AccessDenied) {
		return err.Error(), nil
	} else if err != nil {
		return "", err
	}
	if !params.IsTrue(r.Header, headerSkipValidation) {
		if err := s.cfg.Targets.Test(ctx, rule.Target, r.Source); err != nil {
			return err.Error(), nil
		}
	}
	return "", nil
}

// permitFunc is the type of Targets.Permit and Replicas.Permit.
type permitFunc func(ctx context.Context, name, account, destBucket string) error

// authorizeTarget checks that both the caller's account and the bucket owner may use a target. The
// check is needed because rules run with the target's credentials. For replication, destBucket is
// the destination bucket. For events, it is empty.
func (s *Service) authorizeTarget(ctx context.Context, r *Request, permit permitFunc, target, destBucket string) error {
	if err := permit(ctx, target, r.Principal.Account.ID, destBucket); err != nil {
		return err
	}
	return permit(ctx, target, s.AccountID(r.Bucket.Owner), destBucket)
}
