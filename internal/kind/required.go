package kind

import (
	"fmt"
	"reflect"
	"strings"
)

// Require checks that the named fields of config are not zero. For the first zero field, it returns
// an error such as "repair: Config.Shards is required". config must be a struct or a pointer to a
// struct. A name can select a nested field, as in "Self.ID". Require panics if a field does not
// exist.
func Require(pkg string, config any, fields ...string) error {
	v := reflect.Indirect(reflect.ValueOf(config))
	for _, path := range fields {
		field := v
		for name := range strings.SplitSeq(path, ".") {
			field = field.FieldByName(name)
		}
		if z, ok := field.Interface().(interface{ IsZero() bool }); field.IsZero() || ok && z.IsZero() {
			return fmt.Errorf("%s: %s.%s is required", pkg, v.Type().Name(), path)
		}
	}
	return nil
}
