package s3

import (
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// headerMinTransitionSize specifies the minimum object size for storage class transitions. Holdfast
// performs no transitions, but stores the value because Terraform waits until it can read it back.
const headerLeastTransition = "X-Amz-Transition-Default-Minimum-Object-Size"

const (
	transitionsOf128K    = "all_storage_classes_128K"
	transitionsByStorage = "varies_by_storage_class"
)

// getLifecycle returns the lifecycle rules and the stored headerMinTransitionSize.
func (c *call) getLifecycle() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	c.tellLeastTransition(b.Documents[settingLeastTransition])
	return getSetting(settingLifecycle)(c)
}

func (c *call) tellLeastTransition(stored []byte) {
	value := transitionsOf128K
	if len(stored) > 0 {
		value = string(stored)
	}
	c.w.Header()[headerLeastTransition] = []string{value}
}

// onPutLifecycle stores headerMinTransitionSize together with the lifecycle rules.
func changeLifecycle(c *call, _ *object.BucketInfo, _ xmlio.Writable, to *object.BucketChange) error {
	var keep []byte
	switch v := c.header(headerLeastTransition); v {
	case "", transitionsOf128K:
	case transitionsByStorage:
		keep = []byte(v)
	default:
		return badRequest("Invalid TransitionDefaultMinimumObjectSize found: %s", v)
	}
	to.Documents[settingLeastTransition] = keep
	c.tellLeastTransition(keep)
	return nil
}
