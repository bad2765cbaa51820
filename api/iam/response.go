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
type response struct {
	*xmlio.Writer
	requestID string
	hasResult bool // the response includes a Result element
}

const responseBufferSize = 4 << 10 // bytes

func newResponse(requestID string) *response {
	return &response{Writer: xmlio.New(responseBufferSize), requestID: requestID}
}

func xmlNamespace(service string) string {
	if service == ServiceSTS {
		return namespaceSTS
	}
	return namespaceIAM
}

// send wraps the result in the response envelope and writes it to w.
func (a *response) send(w http.ResponseWriter, service, action string) {
	defer a.Free()
	out := xmlio.New(len(a.B) + responseBufferSize)
	defer out.Free()
	out.B = append(out.B, "<"+action+`Response xmlns="`+xmlNamespace(service)+`">`...)
	if a.hasResult {
		out.Open(action + "Result")
		out.B = append(out.B, a.B[len(xmlio.Header):]...)
		out.Close(action + "Result")
	}
	out.Open("ResponseMetadata")
	out.Elem("RequestId", a.requestID)
	out.Close("ResponseMetadata")
	out.Close(action + "Response")
	writeXML(w, http.StatusOK, a.requestID, out.B)
}

// sendError writes an error response to w.
func (a *response) sendError(w http.ResponseWriter, service string, status int, code, message string) {
	defer a.Free()
	out := xmlio.New(responseBufferSize)
	defer out.Free()
	fault := "Sender"
	if status >= http.StatusInternalServerError {
		fault = "Receiver"
	}
	out.B = append(out.B, `<ErrorResponse xmlns="`+xmlNamespace(service)+`">`...)
	out.Open("Error")
	out.Elem("Type", fault)
	out.Elem("Code", code)
	out.Elem("Message", message)
	out.Close("Error")
	out.Elem("RequestId", a.requestID)
	out.Close("ErrorResponse")
	writeXML(w, status, a.requestID, out.B)
}

func writeXML(w http.ResponseWriter, status int, requestID string, body []byte) {
	h := w.Header()
	h.Set("Content-Type", "text/xml")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	h.Set("X-Amzn-Requestid", requestID)
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(body) // a write error means that the client disconnected
}

// writeElement writes an XML element, calling writeContent between its start and end tags.
func (a *response) writeElement(name string, f func()) {
	a.hasResult = true
	a.Open(name)
	f()
	a.Close(name)
}

// writeDate writes t with a precision of one second, as IAM does. It omits a zero time.
func (a *response) writeDate(name string, t time.Time) {
	if !t.IsZero() {
		a.Elem(name, t.UTC().Format("2006-01-02T15:04:05Z"))
	}
}

// writeDocument writes a percent-encoded policy document, as IAM does.
func (a *response) writeDocument(name, text string) {
	a.Elem(name, strings.ReplaceAll(url.QueryEscape(text), "+", "%20"))
}
