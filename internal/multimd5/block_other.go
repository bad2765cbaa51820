//go:build !amd64

package multimd5

func hasLanes() bool { return false }

func block(*[4]uint32, []byte) { panic("multimd5: block requires amd64") }

func blockLanes(*[4][lanes]uint32, *[lanes]*byte, int) { panic("multimd5: blockLanes requires amd64") }
