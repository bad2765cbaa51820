package telemetry

import (
	"errors"
	"io"

	"github.com/prometheus/common/expfmt"
)

// Dump writes the metrics to w in the Prometheus text format. If a collector fails, Dump writes the
// other metrics and returns the error.
func (m *Metrics) Dump(w io.Writer) error {
	families, gatherErr := m.registry.Gather()
	for _, family := range families {
		if _, err := expfmt.MetricFamilyToText(w, family); err != nil {
			return errors.Join(gatherErr, err)
		}
	}
	return gatherErr
}
