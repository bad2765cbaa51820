package audit

import "holdfast/internal/redact"

// redact removes the secrets of presigned URLs from the fields that a client controls.
func (e *Entry) redact() {
	replace := func(fields ...*string) {
		for _, f := range fields {
			*f = redact.Text(*f)
		}
	}
	replace(&e.UserAgent, &e.AccessKey)
	for name, value := range e.Request {
		if clean := redact.Text(value); clean != value {
			e.Request[name] = clean
		}
	}
	a := e.API
	if a == nil {
		return
	}
	replace(&a.Name, &a.Bucket, &a.Object, &a.VersionID)
	if s := a.Source; s != nil {
		replace(&s.Bucket, &s.Object, &s.VersionID)
	}
	for i := range a.Objects {
		replace(&a.Objects[i].Name, &a.Objects[i].VersionID)
	}
}
