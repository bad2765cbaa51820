package miniodisk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
)

const (
	// ConfigKey is the object of SystemBucket that holds the settings of "mc admin config".
	ConfigKey = "config/config.json"
	tiersKey  = "config/tier-config.bin"
	sitesKey  = "config/site-replication/state.json"
)

// ConfigSection holds the settings of one target of a subsystem, including the defaults.
type ConfigSection struct {
	Subsystem string
	Target    string            // "_" for the default target
	Values    map[string]string // may contain passwords
}

// String omits the values.
func (s ConfigSection) String() string { return s.Subsystem + ":" + s.Target + " (REDACTED)" }

// GoString is like String.
func (s ConfigSection) GoString() string { return s.String() }

// StoredConfig returns the input for ParseConfig, which is encrypted if MinIO has encrypted it.
func (v *Volume) StoredConfig(ctx context.Context) ([]byte, error) {
	stored, err := v.ReadSystemObject(ctx, ConfigKey)
	if errors.Is(err, fs.ErrNotExist) {
		return []byte("{}"), nil
	}
	return stored, err
}

// ParseConfig returns the sorted sections of MinIO's stored settings. The master key may be nil.
func ParseConfig(stored []byte, master *MasterKey) (sections []ConfigSection, err error) {
	var config map[string]map[string][]struct{ Key, Value string }
	if err := decodeConfigFile(ConfigKey, stored, master, &config); err != nil {
		return nil, err
	}
	for _, subsystem := range slices.Sorted(maps.Keys(config)) {
		for _, target := range slices.Sorted(maps.Keys(config[subsystem])) {
			s := ConfigSection{Subsystem: subsystem, Target: target, Values: map[string]string{}}
			for _, pair := range config[subsystem][target] {
				s.Values[pair.Key] = pair.Value
			}
			sections = append(sections, s)
		}
	}
	return sections, nil
}

// CheckConfig returns ErrUnsupported if MinIO has remote tiers or site replication.
func (v *Volume) CheckConfig(ctx context.Context) error {
	tiers, sites := v.checkTiers(ctx), v.checkSites(ctx)
	if tiers != nil && sites != nil {
		return fmt.Errorf("%w; %w", tiers, sites) // status shows the reason on one line
	}
	return errors.Join(tiers, sites)
}

func (v *Volume) checkTiers(ctx context.Context) error {
	content, err := v.ReadSystemObject(ctx, tiersKey)
	if err != nil {
		return ignoreNotExist(err)
	}
	names, err := parseTierNames(content)
	if err == nil && len(names) > 0 { // the file remains when the last tier is removed
		err = fmt.Errorf(`%w: remote tiers %q; copy their objects back, and remove them with "mc ilm tier rm"`, ErrUnsupported, names)
	}
	return err
}

func parseTierNames(content []byte) (names []string, err error) {
	if !bytes.HasPrefix(content, []byte{1, 0, 1, 0}) && !bytes.HasPrefix(content, []byte{1, 0, 2, 0}) {
		return nil, fmt.Errorf("%w: the list of remote tiers has the version %.4x", ErrUnsupported, content)
	}
	d := decoder{rest: content[4:]}
	for field := range d.fields() {
		if string(field) != "Tiers" {
			d.skip()
			continue
		}
		for name := range d.fields() {
			names = append(names, string(name))
			d.skip()
		}
	}
	if d.err != nil {
		return nil, fmt.Errorf("%w: the list of remote tiers: %w", ErrCorrupt, d.err)
	}
	slices.Sort(names)
	return names, nil
}

// checkSites relies on MinIO deleting the state when a site leaves the replication.
func (v *Volume) checkSites(ctx context.Context) error {
	if _, err := v.ReadSystemObject(ctx, sitesKey); err != nil {
		return ignoreNotExist(err)
	}
	return fmt.Errorf(`%w: site replication; remove this site with "mc admin replicate rm"`, ErrUnsupported)
}
