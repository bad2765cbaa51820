package fsm

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"slices"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// The shape of a data record is the number of its shards on each node and in each zone. A group
// counts its records by shape, so that the fault tolerance of the weakest data is known without a
// scan. The counts are part of the SchemeUsage records, which every write updates anyway.
//
// Only the system group stores the layout, so the leader of an object group copies the locations of
// the drives into the group's ShapeIndex. A shape depends on those locations. If one changes, the
// counts are discarded, and CountData rebuilds them.

const (
	// locationLen is the size of an encoded DriveLocation.
	locationLen = id.Size + 8 + 8
	// MaxLocations is the maximum number of drives in a ShapeIndex, which must fit in one record.
	// Records that reference other drives are not counted by shape.
	MaxLocations = 8192
	// maxShapes is the maximum number of shapes in a SchemeUsage record. Placement produces only a
	// few. Records with other shapes are not counted.
	maxShapes = 128
)

// DriveLocation identifies the node and zone of a drive by their hashes. Both are 0 if a record has
// referenced the drive before the group has received its location.
type DriveLocation struct {
	Drive      id.Drive
	Node, Zone uint64
}

// NewDriveLocation returns the location of a drive in the given node and zone.
func NewDriveLocation(drive id.Drive, node id.Node, zone string) DriveLocation {
	hash := func(b []byte) uint64 {
		h := fnv.New64a()
		h.Write(b)
		return h.Sum64()
	}
	return DriveLocation{drive, hash(node[:]), hash([]byte(zone))}
}

// Append appends the encoding of l that ShapeIndex and LocateDrives use.
func (l DriveLocation) Append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(append(b, l.Drive[:]...), l.Node), l.Zone)
}

func locationAt(drives []byte, position int) DriveLocation {
	b := drives[position*locationLen:][:locationLen]
	return DriveLocation{id.Drive(b), binary.BigEndian.Uint64(b[id.Size:]), binary.BigEndian.Uint64(b[id.Size+8:])}
}

// findLocation returns the position of a drive in the encoded locations, or -1.
func findLocation(drives []byte, drive id.Drive) int {
	for at := 0; at+locationLen <= len(drives); at += locationLen {
		if id.Drive(drives[at:]) == drive {
			return at / locationLen
		}
	}
	return -1
}

// HasLocation reports whether the index contains l.
func HasLocation(index *metapb.ShapeIndex, l DriveLocation) bool {
	i := findLocation(index.GetDrives(), l.Drive)
	return i >= 0 && locationAt(index.Drives, i) == l
}

// ShapeDrives returns the drives that the records of a shape may reference.
func ShapeDrives(index *metapb.ShapeIndex, s *metapb.Shape) (drives []DriveLocation) {
	for i := range len(index.GetDrives()) / locationLen {
		if isBitSet(s.Drives, uint32(i)) {
			drives = append(drives, locationAt(index.Drives, i))
		}
	}
	return drives
}

// loadShapeIndex returns the group's ShapeIndex, which has no drives before the first LocateDrives.
func (a *applier) loadShapeIndex() (*metapb.ShapeIndex, error) {
	if a.shapeIndex == nil {
		index := &metapb.ShapeIndex{}
		if _, err := loadRecord(a.s, []byte{tableShapeIndex}, "shape index", index); err != nil {
			return nil, err
		}
		a.shapeIndex = index
	}
	return a.shapeIndex, nil
}

func (a *applier) saveShapeIndex() error {
	return saveRecord(a.s, []byte{tableShapeIndex}, a.shapeIndex)
}

// locateDrives merges locations into the ShapeIndex. If the location of a known drive changes, it
// discards the shapes.
func (a *applier) locateDrives(c *metapb.LocateDrives) (*metapb.Result, error) {
	if n := len(c.Drives); n == 0 || n%locationLen != 0 || n > MaxLocations*locationLen {
		return nil, reject(kind.InvalidArgument, "drives must be 1 to %d locations of %d bytes, got %d bytes", MaxLocations, locationLen, n)
	}
	index, err := a.loadShapeIndex()
	if err != nil {
		return nil, err
	}
	moved := false
	for encoded := range slices.Chunk(c.Drives, locationLen) {
		l := locationAt(encoded, 0)
		if i := addLocation(index, l); i >= 0 && locationAt(index.Drives, i) != l {
			copy(index.Drives[i*locationLen:], encoded)
			moved = true
		}
	}
	if moved {
		index.Cursor, index.Counted = nil, false
		if err := a.discardShapes(); err != nil {
			return nil, err
		}
	}
	return &metapb.Result{}, a.saveShapeIndex()
}

// addLocation returns the position of l's drive in the index, and appends l if the drive is new. It
// returns -1 if the index is full.
func addLocation(index *metapb.ShapeIndex, l DriveLocation) int {
	i := findLocation(index.Drives, l.Drive)
	if n := len(index.Drives) / locationLen; i < 0 && n < MaxLocations {
		i, index.Drives = n, l.Append(index.Drives)
	}
	return i
}

func (a *applier) discardShapes() error {
	usage, err := getSchemeUsage(a.s)
	if err != nil {
		return err
	}
	for _, u := range usage.SchemeUsage {
		u.Shapes = nil
		if err := saveRecord(a.s, schemeUsageKey(u.K, u.M, u.SizeClass), u); err != nil {
			return err
		}
	}
	return nil
}

// countShapes adds the next countBatch data records to the shapes.
func (a *applier) countShapes() (*metapb.Result, error) {
	index, err := a.loadShapeIndex()
	if err != nil || index.Counted || len(index.Drives) == 0 {
		return &metapb.Result{Counted: true}, err
	}
	cursor, more, err := a.visitCountBatch(index.Cursor, func(_ []byte, p *metapb.Placement) { a.addShapeDelta(p, 1) })
	if err != nil {
		return nil, err
	}
	if index.Cursor, index.Counted = cursor, !more; !more {
		index.Cursor = nil
	}
	return &metapb.Result{Counted: !more}, a.saveShapeIndex()
}

// trackShape records that a placement was added (sign 1) or removed (sign -1). It ignores records
// that countShapes has not reached yet.
func (a *applier) trackShape(dataID []byte, p *metapb.Placement, sign int64) error {
	index, err := a.loadShapeIndex()
	if err != nil || !index.Counted && bytes.Compare(dataID, index.Cursor) > 0 {
		return err
	}
	known := len(index.Drives)
	if a.addShapeDelta(p, sign); len(index.Drives) == known {
		return nil
	}
	return a.saveShapeIndex()
}

// shapeDelta is a command's change to one Shape.
type shapeDelta struct {
	perNode, perZone []byte
	count            int64
	drives           []byte // bitmap of the drives of the added records
}

// addShapeDelta adds p to the command's changes. It appends unknown drives to the loaded ShapeIndex
// without a location, so that their LocateDrives causes a recount.
func (a *applier) addShapeDelta(p *metapb.Placement, sign int64) {
	positions := make([]int, 0, maxShards)
	nodes, zones := make([]uint64, 0, maxShards), make([]uint64, 0, maxShards)
	for _, d := range p.Drives {
		if len(d) != id.Size || isZeroDrive(d) {
			continue
		}
		i := addLocation(a.shapeIndex, DriveLocation{Drive: id.Drive(d)})
		if i < 0 {
			return
		}
		l := locationAt(a.shapeIndex.Drives, i)
		positions, nodes, zones = append(positions, i), append(nodes, l.Node), append(zones, l.Zone)
	}
	perNode, perZone, scheme := countPerDomain(nodes), countPerDomain(zones), a.schemeDeltaFor(p.Layout)
	i := slices.IndexFunc(scheme.shapes, func(d shapeDelta) bool { return bytes.Equal(d.perNode, perNode) && bytes.Equal(d.perZone, perZone) })
	if i < 0 {
		i, scheme.shapes = len(scheme.shapes), append(scheme.shapes, shapeDelta{perNode: perNode, perZone: perZone})
	}
	d := &scheme.shapes[i]
	if d.count += sign; sign > 0 {
		for _, position := range positions {
			d.drives = setBit(d.drives, uint32(position))
		}
	}
}

// countPerDomain returns how often each value occurs, in descending order. It sorts domains.
func countPerDomain(domains []uint64) []byte {
	slices.Sort(domains)
	counts := make([]byte, 0, len(domains))
	for i, d := range domains {
		if i == 0 || d != domains[i-1] {
			counts = append(counts, 0)
		}
		counts[len(counts)-1]++
	}
	slices.Sort(counts)
	slices.Reverse(counts)
	return counts
}

// applyShapeDeltas returns the updated shapes. A count never exceeds the true number of records, even
// if maxShapes has been reached, so the shapes are exact whenever their counts add up to the total.
func applyShapeDeltas(shapes []*metapb.Shape, deltas []shapeDelta) []*metapb.Shape {
	for _, d := range deltas {
		i := slices.IndexFunc(shapes, func(s *metapb.Shape) bool {
			return bytes.Equal(s.PerNode, d.perNode) && bytes.Equal(s.PerZone, d.perZone)
		})
		switch {
		case i < 0 && d.count > 0 && len(shapes) < maxShapes:
			shapes = append(shapes, &metapb.Shape{PerNode: d.perNode, PerZone: d.perZone, Count: uint64(d.count), Drives: d.drives})
		case i < 0:
		case int64(shapes[i].Count)+d.count <= 0:
			shapes = slices.Delete(shapes, i, i+1)
		default:
			s := shapes[i]
			s.Count = uint64(int64(s.Count) + d.count)
			s.Drives = append(s.Drives, make([]byte, max(0, len(d.drives)-len(s.Drives)))...)
			for j, bits := range d.drives {
				s.Drives[j] |= bits
			}
		}
	}
	return shapes
}
