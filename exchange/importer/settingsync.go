package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"holdfast/exchange/client"
	"holdfast/identity/policy"
)

// importInitialSettings imports the bucket settings that must be in place while objects are copied.
func (r *jobRunner) importInitialSettings(ctx context.Context, m *BucketState, finalPass bool) error {
	m.Settings, m.Notes = nil, nil
	return r.importSettings(ctx, m, slices.DeleteFunc(bucketSettings(), func(s setting) bool { return s.atSwitch }), finalPass)
}

// importFinalSettings imports the settings that must wait until after the final pass. Applying them
// earlier would interfere with the import: replication rules would miss objects copied later, a
// quota could reject objects, and lifecycle rules would delete objects that the next pass restores.
func (r *jobRunner) importFinalSettings(ctx context.Context, m *BucketState) error {
	lost, notes := m.Settings, m.Notes
	m.Settings, m.Notes = nil, nil
	err := r.importSettings(ctx, m, slices.DeleteFunc(bucketSettings(), func(s setting) bool { return !s.atSwitch }), true)
	if err == nil {
		err = m.recordLostSetting(ctx, quotaName, r.importQuota(ctx, m.Bucket))
	}
	// deduplicate, because this step may be repeated
	m.Settings, m.Notes = union(lost, m.Settings), union(notes, m.Notes)
	return err
}

// recordSettingError handles an error from importing the named setting. If the error is permanent,
// it records the setting as not imported and returns nil. If the error is transient, it returns the
// error.
func (m *BucketState) recordLostSetting(ctx context.Context, name string, err error) error {
	if err == nil || errors.Is(err, client.ErrUnavailable) || ctx.Err() != nil {
		return err
	}
	m.Settings = append(m.Settings, fmt.Sprintf("%s: %v", name, err))
	return nil
}

// importSettings copies the given settings from the source and records those that cannot be
// applied.
func (r *jobRunner) importSettings(ctx context.Context, m *BucketState, all []setting, finalPass bool) error {
	found := make([]convertedSetting, len(all))
	for n := range all {
		s, err := &all[n], error(nil)
		if found[n], err = r.from.fetchSetting(ctx, m.Bucket, s); err != nil && s.required {
			return fmt.Errorf("read %s setting from the source: %w", s.name, err)
		}
		// Remove obsolete settings before applying the others, because an obsolete setting may
		// forbid a new one.
		if err == nil && found[n].absent && slices.Contains(m.Taken, s.name) {
			err = r.removeSetting(ctx, m, s)
		}
		if err := m.recordLostSetting(ctx, s.name, err); err != nil {
			return err
		}
	}
	for n := range all {
		if found[n].text != nil {
			if err := m.recordLostSetting(ctx, all[n].name, r.applySetting(ctx, m, &all[n], found[n].text, finalPass)); err != nil {
				return err
			}
		}
		m.addSettingNotes(all[n].name, &found[n])
	}
	return nil
}

// applySetting applies a source setting to the local bucket. Replication rules are reapplied even
// if unchanged, because doing so triggers replication of the objects copied since the rules were
// last applied.
func (r *jobRunner) applySetting(ctx context.Context, m *BucketState, s *setting, text []byte, finalPass bool) error {
	before := m.Taken
	m.Taken = union(before, []string{s.name})
	if !s.atSwitch && r.settingMatches(ctx, m.Bucket, s, text) {
		return nil
	}
	var err error
	if s.name == "policy" {
		err = r.checkPrincipals(ctx, m.Bucket, text, finalPass)
	}
	if err == nil && !s.atSwitch && len(m.Taken) > len(before) {
		r.saveProgress(ctx, m) // save first, so that after a crash the next leader knows that the setting was imported
	}
	if err == nil {
		_, err = r.local.DoDocument(ctx, http.MethodPut, m.Bucket, "", url.Values{s.name: {""}}, text)
	}
	if err != nil {
		m.Taken = before
	}
	return err
}

// removeSetting removes a previously imported setting that the source no longer has.
func (r *jobRunner) removeSetting(ctx context.Context, m *BucketState, s *setting) error {
	method, header, body := http.MethodDelete, http.Header{}, []byte(nil)
	switch s.name {
	case "versioning", "object-lock": // these cannot be removed
		return nil
	case "acl":
		method = http.MethodPut
		header.Set("X-Amz-Acl", "private")
	case "requestPayment":
		method, body = http.MethodPut, []byte("<RequestPaymentConfiguration><Payer>BucketOwner</Payer></RequestPaymentConfiguration>")
	case "logging":
		method, body = http.MethodPut, []byte("<BucketLoggingStatus/>")
	case "notification":
		method, body = http.MethodPut, []byte("<NotificationConfiguration/>")
	}
	res, err := r.local.Do(ctx, method, m.Bucket, "", url.Values{s.name: {""}}, header, body)
	if err != nil {
		return fmt.Errorf("the setting was removed at the source but cannot be removed locally: %w", err)
	}
	m.Taken = slices.DeleteFunc(m.Taken, func(name string) bool { return name == s.name })
	return res.Body.Close()
}

// settingMatches reports whether the local bucket's setting is equivalent to the given document.
func (r *jobRunner) settingMatches(ctx context.Context, bucket string, s *setting, text []byte) bool {
	here, err := r.local.DoDocument(ctx, http.MethodGet, bucket, "", url.Values{s.name: {""}}, nil)
	if err != nil {
		return false
	}
	if s.normalize == nil {
		return bytes.Equal(policy.Compact(here), policy.Compact(text))
	}
	want, err := s.normalize(string(text))
	return err == nil && strings.TrimSpace(want) == strings.TrimSpace(string(here))
}

// hasSetting reports whether the setting is configured on the local bucket, with any value.
func (r *jobRunner) hasSetting(ctx context.Context, bucket string, s *setting) bool {
	text, err := r.local.DoDocument(ctx, http.MethodGet, bucket, "", url.Values{s.name: {""}}, nil)
	return err == nil && !s.isAbsent(text, nil)
}

// localOnlySuffix is appended to a setting's name in the result of diffSettings if the setting
// exists only in this cluster.
const localOnlySuffix = ": the source has none"

// diffSettings lists the bucket settings that differ between this cluster and the source. Settings
// that are imported during the switch are compared only if switched is true.
func (r *jobRunner) diffSettings(ctx context.Context, bucket string, switched bool) (all []string, err error) {
	for _, s := range bucketSettings() {
		if s.atSwitch && !switched {
			continue
		}
		f, err := r.from.fetchSetting(ctx, bucket, &s)
		if errors.Is(err, client.ErrUnavailable) {
			return nil, err
		}
		switch {
		case err != nil:
			all = append(all, fmt.Sprintf("%s: cannot read from the source: %v", s.name, err))
		case len(f.lost) > 0:
			all = append(all, s.name+": "+strings.Join(f.lost, "; "))
		case f.text != nil && !r.settingMatches(ctx, bucket, &s, f.text):
			all = append(all, s.name)
		case f.absent && r.hasSetting(ctx, bucket, &s):
			all = append(all, s.name+localOnlySuffix)
		}
	}
	lost, err := r.from.checkTagAndLockAccess(ctx, bucket)
	if err != nil && !errors.Is(err, client.ErrUnavailable) && ctx.Err() == nil {
		lost, err = append(lost, err.Error()), nil
	}
	if all = append(all, lost...); err != nil || !switched {
		return all, err
	}
	quota, err := r.quotaDifference(ctx, bucket)
	if quota != "" {
		all = append(all, quota)
	}
	return all, err
}

// IsTargetDifference reports whether an entry of BucketState.DifferingSettings concerns
// notification or replication rules. These rules refer to targets, which are defined separately in
// each cluster.
func IsTargetDifference(difference string) bool {
	name, _, _ := strings.Cut(difference, ":")
	return name == "notification" || name == "replication"
}

// IsLocalOnly reports whether an entry of BucketState.DifferingSettings describes a setting that
// exists only in this cluster.
func IsLocalOnly(difference string) bool { return strings.HasSuffix(difference, localOnlySuffix) }

// IsQuotaDifference reports whether an entry of BucketState.DifferingSettings concerns the bucket
// quota, which is managed by operators.
func IsQuotaDifference(difference string) bool {
	name, _, _ := strings.Cut(difference, ":")
	return name == quotaName
}
