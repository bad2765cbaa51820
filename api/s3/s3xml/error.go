package s3xml

import "holdfast/internal/xmlio"

// Error is the body of an error response.
type Error struct {
	Code, Message               string
	Region                      string // if set, clients retry with a signature for this region
	Resource, RequestID, HostID string
}

// Encode returns the error as XML. It calls writeDetails to add the elements that are specific to
// the error.
func (e *Error) Encode(writeDetails func(*xmlio.Writer)) *xmlio.Writer {
	x := xmlio.New(smallSize)
	e.writeStart(x)
	writeDetails(x)
	x.Elem("Resource", e.Resource)
	x.Elem("RequestId", e.RequestID)
	x.Elem("HostId", e.HostID)
	x.Close("Error")
	return x
}

// EncodeControl returns the error in the XML format of S3 Control, which has no Resource element.
func (e *Error) EncodeControl() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Open("ErrorResponse")
	e.writeStart(x)
	x.Close("Error")
	x.Elem("RequestId", e.RequestID)
	x.Elem("HostId", e.HostID)
	x.Close("ErrorResponse")
	return x
}

func (e *Error) writeStart(x *xmlio.Writer) {
	x.Open("Error")
	x.Elem("Code", e.Code)
	x.Elem("Message", e.Message)
	x.ElemIfNotEmpty("Region", e.Region)
}
