package admin

import (
	"fmt"
	"iter"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"holdfast/cluster/operations"
)

// param is a field of a request that has a tag such as `query:"name"` or `query:"name,required"`.
type param struct {
	name string
	// required is set if the parameter cannot be omitted. mayBeBlank is set if an empty value is
	// the same as omitting it.
	required, mayBeBlank bool
	field                reflect.Value
}

// queryParams iterates over the parameters of the struct that request points to, including those
// of embedded structs.
func queryParams(request any) iter.Seq[param] {
	return func(yield func(param) bool) {
		v := reflect.ValueOf(request).Elem()
		for _, f := range reflect.VisibleFields(v.Type()) {
			name, option, _ := strings.Cut(f.Tag.Get("query"), ",")
			if name != "" && !yield(param{name, option == "required", option == "blank", v.FieldByIndex(f.Index)}) {
				return
			}
		}
	}
}

// decodeQuery sets the parameters of request from q. A field can be a string, a bool, a
// non-negative int64, a comma-separated []string, a time.Time or a time.Duration. A pointer to one
// of these types is nil if the parameter is omitted.
func decodeQuery(q url.Values, request any) error {
	for p := range queryParams(request) {
		text := q.Get(p.name)
		if !q.Has(p.name) && !p.required || text == "" && p.mayBeBlank {
			continue
		}
		if p.field.Kind() == reflect.Pointer {
			p.field.Set(reflect.New(p.field.Type().Elem()))
		}
		var err error
		switch field := reflect.Indirect(p.field).Addr().Interface().(type) {
		case *string:
			*field = text
		case *[]string:
			*field = strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
		case *bool:
			if *field, err = strconv.ParseBool(text); err != nil {
				return invalid("%s must be true or false", p.name)
			}
		case *int64:
			if *field, err = strconv.ParseInt(text, 10, 64); err != nil || *field < 0 {
				return invalid("%s must be a non-negative integer", p.name)
			}
		case *time.Time:
			if *field, err = time.Parse(time.RFC3339Nano, text); err != nil {
				return invalid("%s must be an RFC 3339 time such as 2026-12-24T18:00:00Z", p.name)
			}
		case *time.Duration:
			if *field, err = time.ParseDuration(text); err != nil || *field < 0 {
				return invalid("%s must be a duration such as 200ms, got %q", p.name, text)
			}
		default:
			return fmt.Errorf("admin: parameter %s has the unsupported type %s", p.name, p.field.Type())
		}
	}
	return nil
}

// encodeQuery is the inverse of decodeQuery. It omits optional parameters that have their zero
// value, because nodes with an older release reject parameters that they do not know.
func encodeQuery(request any) url.Values {
	q := url.Values{}
	for p := range queryParams(request) {
		if p.field.IsZero() && !p.required {
			continue
		}
		switch value := reflect.Indirect(p.field).Interface().(type) {
		case []string:
			if len(value) > 0 {
				q.Set(p.name, strings.Join(value, ","))
			}
		case time.Time:
			q.Set(p.name, value.UTC().Format(time.RFC3339Nano))
		default:
			q.Set(p.name, fmt.Sprint(value))
		}
	}
	return q
}

// invalid returns the error for an invalid argument.
func invalid(format string, args ...any) error {
	return &operations.RejectedError{Code: operations.CodeInvalid, Reason: fmt.Sprintf(format, args...)}
}
