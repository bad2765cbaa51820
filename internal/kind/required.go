package kind

import (
	"fmt"
	"reflect"
	"strings"
)

// Require returns an error for the first of the named fields of config that has its zero value, as
// in "repair: Config.Shards is required". config is a struct or a pointer to one. A name can select
// a nested field, as in "Self.ID". Require panics if a field does not exist.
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
