//go:build integration

package sim

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"holdfast/rescue"
)

// rescueVersions runs a rescue, and returns the versions of all histories with absolute file names.
func (c *cluster) rescueVersions(drives []string) (entries []rescue.Entry, report *rescue.Report) {
	dir := c.newDir()
	folder, err := rescue.NewFolder(dir)
	c.must(err)
	lists := filepath.Join(dir, rescue.AuxDirName)
	report, err = rescue.Run(c.t.Context(), rescue.Config{Drives: drives, Secret: c.secret, Target: folder, Has: folder.Has, List: lists})
	c.must(errors.Join(err, folder.Close()))
	others, err := filepath.Glob(filepath.Join(lists, "histories", "*"))
	c.must(err)
	for _, dir := range append(others, dir) {
		list, err := os.ReadFile(filepath.Join(dir, rescue.AuxDirName, rescue.ListFileName))
		c.must(err)
		for line := range bytes.Lines(list) {
			var e rescue.Entry
			c.must(json.Unmarshal(line, &e))
			e.File = filepath.Join(dir, e.File)
			entries = append(entries, e)
		}
	}
	return entries, report
}
