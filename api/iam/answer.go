package iam

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/xmlio"
)

// XML namespaces of the responses.
const (
	namespaceIAM = "https://iam.amazonaws.com/doc/2010-05-08/"
	namespaceSTS = "https://sts.amazonaws.com/doc/2011-06-15/"
)

// response accumulates the XML result of an operation.
type answer struct {
	*xmlio.Writer
	request string
	result  bool // the response includes a Result element
}

const smallAnswer = 4 << 10 // bytes

func newAnswer(request string) *answer {
	return &answer{Writer: xmlio.New(smallAnswer), request: request}
}

func namespace(service string) string {
	if service == ServiceSTS {
		return namespaceSTS
	}
	return namespaceIAM
}

// send wraps the result in the response envelope and writes it to w.
func (a *answer) send(w http.ResponseWriter, service, action string) {
	defer a.Free()
	out := xmlio.New(len(a.B) + smallAnswer)
	defer out.Free()
	out.B = append(out.B, "<"+action+`Response xmlns="`+namespace(service)+`">`...)
	if a.result {
		out.Open(action + "Result")
		out.B = append(out.B, a.B[len(xmlio.Head):]...)
		out.Close(action + "Result")
	}
	out.Open("ResponseMetadata")
	out.Elem("RequestId", a.request)
	out.Close("ResponseMetadata")
	out.Close(action + "Response")
	write(w, http.StatusOK, a.request, out.B)
}

// sendError writes an error response to w.
func (a *answer) refuse(w http.ResponseWriter, service string, status int, code, message string) {
	defer a.Free()
	out := xmlio.New(smallAnswer)
	defer out.Free()
	fault := "Sender"
	if status >= http.StatusInternalServerError {
		fault = "Receiver"
	}
	out.B = append(out.B, `<ErrorResponse xmlns="`+namespace(service)+`">`...)
	out.Open("Error")
	out.Elem("Type", fault)
	out.Elem("Code", code)
	out.Elem("Message", message)
	out.Close("Error")
	out.Elem("RequestId", a.request)
	out.Close("ErrorResponse")
	write(w, status, a.request, out.B)
}

func write(w http.ResponseWriter, status int, request string, body []byte) {
	h := w.Header()
	h.Set("Content-Type", "text/xml")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	h.Set("X-Amzn-Requestid", request)
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(body) // a write error means that the client disconnected
}

// writeElement writes an element whose content is produced by f.
func (a *answer) in(name string, f func()) {
	a.result = true
	a.Open(name)
	f()
	a.Close(name)
}

// writeDate writes t with a precision of one second, as IAM does. It omits a zero time.
func (a *answer) date(name string, t time.Time) {
	if !t.IsZero() {
		a.Elem(name, t.UTC().Format("2006-01-02T15:04:05Z"))
	}
}

// writeDocument writes a percent-encoded policy document, as IAM does.
func (a *answer) document(name, text string) {
	a.Elem(name, strings.ReplaceAll(url.QueryEscape(text), "+", "%20"))
}
