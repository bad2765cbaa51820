package server

// AllDataDrives is the key in Config.Rotational for the data drives that have no entry.
const AllDataDrives = ""

// diskTypeOverride reports whether the drive at path is configured as a hard disk, and whether its
// type is configured at all.
func (c *Config) diskTypeOverride(path string) (rotational, ok bool) {
	if rotational, ok = c.Rotational[path]; !ok && !c.isMetadataDir(path) {
		rotational, ok = c.Rotational[AllDataDrives]
	}
	return rotational, ok
}
