package miniomode

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/cli/cmdline"
	"holdfast/exchange/miniodisk"
)

// IgnoreFlag is the name of the flag that lists the stored settings to ignore.
const IgnoreFlag = "ignore-minio-settings"

// ignoreAll is the value of IgnoreFlag that matches all settings.
const ignoreAll = "all"

// tuningSubsystems only configure MinIO's background work, its console or its vendor's services.
// Their defaults differ between releases.
var tuningSubsystems = []string{"batch", "browser", "cache", "callhome", "crawler", "drive", "heal", "ilm", "scanner", "subnet"}

// apiSettings lists the keys of the subsystem api that affect clients. The others are for tuning.
var apiSettings = []string{"cors_allow_origin", "root_access", "sync_events"}

// storedDefaults holds the default values by key. For other keys, the default is empty, zero or off.
var storedDefaults = map[string]string{
	"cors_allow_origin": "*", "root_access": "on", "coredns_path": "/skydns", "claim_name": "policy",
	"sasl_mechanism": "plain", "http_timeout": "5s", "optimize": "availability", "rrs": "EC:1",
}

func isDefault(key, value string) bool {
	if standard, ok := storedDefaults[key]; ok {
		return value == standard || value == ""
	}
	return slices.Contains([]string{"", "off", "0", "0s"}, value)
}

// A storedSetting is the origin of a variable that "mc admin config" has set.
type storedSetting struct {
	section, key string // the section is SUBSYSTEM[:TARGET]
}

// addStoredSettings adds the variables that are equivalent to MinIO's stored settings. As in MinIO,
// a variable that is already set takes precedence.
func (t *translation) addStoredSettings() error {
	sections, err := miniodisk.ParseConfig(t.Volume.Settings, t.Volume.MasterKey)
	if err != nil && !errors.Is(err, miniodisk.ErrMasterKey) {
		return fmt.Errorf("%w; to start without MinIO's stored settings, set %s=%s", err, cmdline.EnvName(IgnoreFlag), ignoreAll)
	}
	t.stored = map[string]storedSetting{}
	for _, s := range sections {
		t.addSection(s)
	}
	return err
}

func (t *translation) addSection(s miniodisk.ConfigSection) {
	section, suffix := s.Subsystem, ""
	if s.Target != "_" {
		section, suffix = section+":"+s.Target, "_"+s.Target
	}
	variable := func(key string) string { return strings.ToUpper("MINIO_"+s.Subsystem+"_"+key) + suffix }
	enabled, err := cmdline.ParseBool(cmp.Or(cmdline.Unquote(t.values[variable("enable")]), s.Values["enable"], "on"))
	if !enabled && err == nil || slices.Contains(tuningSubsystems, s.Subsystem) ||
		slices.Contains(t.cfg.Ignored, s.Subsystem) || slices.Contains(t.cfg.Ignored, section) {
		return
	}
	changed := false
	for key, value := range s.Values {
		name := variable(key)
		switch {
		case value == "" || key == "comment" || t.values[name]+t.values[name+"_FILE"] != "":
		case s.Subsystem == "api" && !slices.Contains(apiSettings, key):
		case name == "MINIO_SITE_REGION" && t.values["MINIO_REGION"] != "":
		default:
			t.put(name, value)
			t.stored[name], t.used[name] = storedSetting{section, key}, isDefault(key, value)
			changed = changed || !isDefault(key, value)
		}
	}
	if changed {
		t.StoredSections = append(t.StoredSections, section)
	}
}

// ChangesOptions reports whether MinIO's stored settings are invalid or would affect the result of
// Apply.
func (v *Volume) ChangesOptions(cfg Config) bool {
	t := &translation{environment: newEnvironment(cfg.Environ), cfg: cfg, Result: Result{Volume: *v}}
	return t.addStoredSettings() != nil || len(t.StoredSections) > 0
}

// reportStoredSettings warns about the stored settings that had no effect, and adds the origin to
// the messages that mention the variable of a stored setting.
func (t *translation) reportStoredSettings() {
	names := slices.Sorted(maps.Keys(t.stored))
	origin := func(message string) string {
		for _, name := range slices.Backward(names) { // a name precedes its prefixes
			if s := t.stored[name]; strings.Contains(message, name) {
				return fmt.Sprintf(` (the value comes from MinIO's stored setting "%s %s"; set %s to override it, or add %[1]s to %[4]s)`,
					s.section, s.key, name, cmdline.EnvName(IgnoreFlag))
			}
		}
		return ""
	}
	for i, err := range t.errs {
		if err != nil {
			t.errs[i] = fmt.Errorf("%w%s", err, origin(err.Error()))
		}
	}
	for i, text := range t.Warnings {
		t.Warnings[i] += origin(text)
	}
	unused := map[string][]string{}
	for _, name := range names {
		if s := t.stored[name]; !t.used[name] {
			t.used[name], unused[s.section] = true, append(unused[s.section], s.key)
		}
	}
	for _, section := range slices.Sorted(maps.Keys(unused)) {
		t.warnf("MinIO's stored settings for %s have no effect: %s", section, strings.Join(unused[section], ", "))
	}
}
