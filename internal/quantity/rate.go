package quantity

import "time"

// PerSecond returns the rate at which n units were processed in the elapsed time, or 0 if no time
// has elapsed.
func PerSecond(n int64, elapsed time.Duration) int64 {
	if elapsed <= 0 {
		return 0
	}
	return int64(float64(n) / elapsed.Seconds())
}
