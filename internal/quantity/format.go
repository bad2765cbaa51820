package quantity

import (
	"fmt"
	"strconv"
)

// FormatBytes formats a size with three significant digits and a binary unit.
func FormatBytes(n int64) string {
	if n < 1<<10 {
		return strconv.FormatInt(n, 10) + " B"
	}
	units := []string{"KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	f, unit := float64(n)/(1<<10), 0
	for f >= 999.5 && unit < len(units)-1 {
		f, unit = f/(1<<10), unit+1
	}
	switch {
	case f < 9.995:
		return fmt.Sprintf("%.2f %s", f, units[unit])
	case f < 99.95:
		return fmt.Sprintf("%.1f %s", f, units[unit])
	}
	return fmt.Sprintf("%.0f %s", f, units[unit])
}
