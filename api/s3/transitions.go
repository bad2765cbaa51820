package s3

import (
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// headerMinTransitionSize specifies the minimum object size for storage class transitions. Holdfast
// performs no transitions. It stores the value anyway, because Terraform waits until it can read
// the value back.
const headerMinTransitionSize = "X-Amz-Transition-Default-Minimum-Object-Size"

const (
	transitions128K      = "all_storage_classes_128K"
	transitionsByStorage = "varies_by_storage_class"
)

// getLifecycle responds with the lifecycle rules and the stored value of headerMinTransitionSize.
func (c *call) getLifecycle() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	c.setMinTransitionSizeHeader(b.Documents[settingMinTransitionSize])
	return getSetting(settingLifecycle)(c)
}

func (c *call) setMinTransitionSizeHeader(stored []byte) {
	value := transitions128K
	if len(stored) > 0 {
		value = string(stored)
	}
	c.w.Header()[headerMinTransitionSize] = []string{value}
}

// onPutLifecycle stores the value of headerMinTransitionSize together with the lifecycle rules.
func onPutLifecycle(c *call, _ *object.BucketInfo, _ xmlio.Writable, change *object.BucketChange) error {
	var keep []byte
	switch v := c.header(headerMinTransitionSize); v {
	case "", transitions128K:
	case transitionsByStorage:
		keep = []byte(v)
	default:
		return badRequest("Invalid TransitionDefaultMinimumObjectSize found: %s", v)
	}
	change.Documents[settingMinTransitionSize] = keep
	c.setMinTransitionSizeHeader(keep)
	return nil
}
