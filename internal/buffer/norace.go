//go:build !race

package buffer

func markWritten([]byte) {}
func raceRelease([]byte) {}
func raceAcquire([]byte) {}
func raceDisable()       {}
func raceEnable()        {}
