package servercmd

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/server"
)

const diskTypeFlag = "disk-type"

// parseDiskTypes converts values of the form [DIR=]TYPE to server.Config.Rotational. Each directory
// must be one of drives, because a mistyped path would otherwise be ignored.
func parseDiskTypes(values, drives []string) (map[string]bool, error) {
	rotational := map[string]bool{}
	for _, value := range values {
		i := strings.LastIndex(value, "=")
		name := strings.ToLower(strings.TrimSpace(value[i+1:]))
		if name != "hdd" && name != "ssd" || i == 0 {
			return nil, fmt.Errorf("--%s %q is invalid: use hdd, ssd, DIR=hdd or DIR=ssd", diskTypeFlag, value)
		}
		dirs := []string{server.AllDataDrives}
		if i > 0 {
			var err error
			if dirs, err = resolveDriveDirs(diskTypeFlag, []string{strings.TrimSpace(value[:i])}); err != nil {
				return nil, err
			}
		}
		for _, dir := range dirs {
			if i > 0 && !slices.Contains(drives, dir) {
				return nil, fmt.Errorf("--%s %q: %s is not a drive; use a directory from --data or --metadata", diskTypeFlag, value, dir)
			}
			if earlier, ok := rotational[dir]; ok && earlier != (name == "hdd") {
				return nil, fmt.Errorf("--%s %q contradicts an earlier value; remove one of them", diskTypeFlag, value)
			}
			rotational[dir] = name == "hdd"
		}
	}
	return rotational, nil
}
