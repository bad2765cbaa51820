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
func (r *jobRunner) importInitialSettings(ctx context.Context, state *BucketState, finalPass bool) error {
	state.Settings, state.Notes = nil, nil
	return r.importSettings(ctx, state, slices.DeleteFunc(bucketSettings(), func(s setting) bool { return s.atSwitch }), finalPass)
}

// importFinalSettings imports the settings that can only be applied after the final pass. If they
// were applied earlier, replication rules would miss the objects copied afterward, and a quota
// could reject objects. Lifecycle rules would also delete objects, which the next pass would copy
// again.
func (r *jobRunner) importFinalSettings(ctx context.Context, state *BucketState) error {
	lost, notes := state.Settings, state.Notes
	state.Settings, state.Notes = nil, nil
	err := r.importSettings(ctx, state, slices.DeleteFunc(bucketSettings(), func(s setting) bool { return !s.atSwitch }), true)
	if err == nil {
		err = state.recordSettingError(ctx, quotaName, r.importQuota(ctx, state.Bucket))
	}
	// deduplicate, because this step may be repeated
	state.Settings, state.Notes = union(lost, state.Settings), union(notes, state.Notes)
	return err
}

// recordSettingError handles an error from importing the named setting. If the error is permanent,
// it records the setting as not imported and returns nil. If the error is transient, it returns the
// error.
func (s *BucketState) recordSettingError(ctx context.Context, name string, err error) error {
	if err == nil || errors.Is(err, client.ErrUnavailable) || isTemporary(err) || ctx.Err() != nil {
		return err
	}
	s.Settings = append(s.Settings, fmt.Sprintf("%s: %v", name, err))
	return nil
}

// importSettings copies the given settings from the source. Settings that cannot be applied are
// recorded in state.
func (r *jobRunner) importSettings(ctx context.Context, state *BucketState, settings []setting, finalPass bool) error {
	found := make([]convertedSetting, len(settings))
	for n := range settings {
		s, err := &settings[n], error(nil)
		if found[n], err = r.from.fetchSetting(ctx, state.Bucket, s); err != nil && s.required {
			return fmt.Errorf("reading the %s setting from the source: %w", s.name, err)
		}
		// Remove obsolete settings first, because they may prevent the new settings from being
		// applied.
		if err == nil && found[n].absent && slices.Contains(state.ImportedSettings, s.name) {
			err = r.removeSetting(ctx, state, s)
		}
		if err := state.recordSettingError(ctx, s.name, err); err != nil {
			return err
		}
	}
	for n := range settings {
		if found[n].text != nil {
			if err := state.recordSettingError(ctx, settings[n].name, r.applySetting(ctx, state, &settings[n], &found[n], finalPass)); err != nil {
				return err
			}
		}
		state.addSettingNotes(settings[n].name, &found[n])
	}
	return nil
}

// applySetting applies a setting from the source to the local bucket. It reapplies replication
// rules even if they have not changed. This triggers replication of the objects that were copied
// since the rules were last applied.
func (r *jobRunner) applySetting(ctx context.Context, state *BucketState, s *setting, f *convertedSetting, finalPass bool) error {
	before := state.ImportedSettings
	state.ImportedSettings = union(before, []string{s.name})
	if !s.atSwitch && r.settingMatches(ctx, state.Bucket, s, f) {
		return nil
	}
	var err error
	if s.name == "policy" {
		err = r.checkPrincipals(ctx, state.Bucket, f, finalPass)
	}
	if err == nil && !s.atSwitch && len(state.ImportedSettings) > len(before) {
		r.saveProgress(ctx, state) // save first, so that after a crash the next leader knows that the setting was imported
	}
	if err == nil && s.name == "policy" {
		err = r.putPolicy(ctx, state.Bucket, f)
	} else if err == nil {
		_, err = r.from.ownerClient.DoDocument(ctx, http.MethodPut, state.Bucket, "", url.Values{s.name: {""}}, f.text)
	}
	if err != nil {
		state.ImportedSettings = before
	}
	return err
}

// removeSetting removes a previously imported setting that the source no longer has.
func (r *jobRunner) removeSetting(ctx context.Context, state *BucketState, s *setting) error {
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
	if _, err := r.from.ownerClient.DoHeader(ctx, method, state.Bucket, "", url.Values{s.name: {""}}, header, body); err != nil {
		return fmt.Errorf("cannot remove a setting that was deleted at the source: %w", err)
	}
	state.ImportedSettings = slices.DeleteFunc(state.ImportedSettings, func(name string) bool { return name == s.name })
	return nil
}

// settingMatches reports whether the local bucket's setting is equivalent to the given document.
func (r *jobRunner) settingMatches(ctx context.Context, bucket string, s *setting, f *convertedSetting) bool {
	here, header, err := r.from.ownerClient.GetSetting(ctx, bucket, s.name)
	if err != nil || !f.acceptsDialect(policyDialect(header)) {
		return false
	}
	if s.normalize == nil {
		return bytes.Equal(policy.Compact(here), policy.Compact(f.text)) || isSameDocument(string(here), string(f.text))
	}
	want, err := s.normalize(string(f.text))
	return err == nil && strings.TrimSpace(want) == strings.TrimSpace(string(here))
}

// hasSetting reports whether the setting is configured on the local bucket, with any value.
func (r *jobRunner) hasSetting(ctx context.Context, bucket string, s *setting) bool {
	text, err := r.from.ownerClient.DoDocument(ctx, http.MethodGet, bucket, "", url.Values{s.name: {""}}, nil)
	return err == nil && !s.isAbsent(text, nil)
}

// localOnlySuffix marks a setting that exists only in this cluster. The diffSettings method appends
// it to the setting's name.
const localOnlySuffix = ": the source has none"

// diffSettings lists the bucket settings that differ between this cluster and the source. If
// switched is false, it ignores the settings that are not imported until clients switch to this
// cluster.
func (r *jobRunner) diffSettings(ctx context.Context, bucket string, switched bool) (differences []string, err error) {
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
			differences = append(differences, fmt.Sprintf("%s: cannot read from the source: %v", s.name, err))
		case len(f.lost) > 0:
			differences = append(differences, s.name+": "+strings.Join(f.lost, "; "))
		case f.text != nil && !r.settingMatches(ctx, bucket, &s, &f):
			differences = append(differences, s.name)
		case f.absent && r.hasSetting(ctx, bucket, &s):
			differences = append(differences, s.name+localOnlySuffix)
		}
	}
	lost, err := r.from.checkTagAndLockAccess(ctx, bucket)
	if err != nil && !errors.Is(err, client.ErrUnavailable) && ctx.Err() == nil {
		lost, err = append(lost, err.Error()), nil
	}
	if differences = append(differences, lost...); err != nil || !switched {
		return differences, err
	}
	quota, err := r.quotaDifference(ctx, bucket)
	if quota != "" {
		differences = append(differences, quota)
	}
	return differences, err
}

// IsTargetDifference reports whether an entry of BucketState.DifferingSettings concerns
// notification or replication rules. These rules refer to targets, which are defined separately in
// each cluster.
func IsTargetDifference(difference string) bool {
	name, _, _ := strings.Cut(difference, ":")
	return name == "notification" || name == "replication"
}

// IsLocalOnlyDifference reports whether an entry of BucketState.DifferingSettings describes a
// setting that exists only in this cluster.
func IsLocalOnlyDifference(difference string) bool {
	return strings.HasSuffix(difference, localOnlySuffix)
}

// IsQuotaDifference reports whether an entry of BucketState.DifferingSettings concerns the bucket
// quota, which is managed by operators.
func IsQuotaDifference(difference string) bool {
	name, _, _ := strings.Cut(difference, ":")
	return name == quotaName
}
