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
func (d *Error) Encode(writeDetails func(*xmlio.Writer)) *xmlio.Writer {
	x := xmlio.New(smallSize)
	d.open(x)
	writeDetails(x)
	x.Elem("Resource", d.Resource)
	x.Elem("RequestId", d.RequestID)
	x.Elem("HostId", d.HostID)
	x.Close("Error")
	return x
}

// EncodeControl returns the error in the XML format of S3 Control, which has no Resource element.
func (d *Error) EncodeControl() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Open("ErrorResponse")
	d.open(x)
	x.Close("Error")
	x.Elem("RequestId", d.RequestID)
	x.Elem("HostId", d.HostID)
	x.Close("ErrorResponse")
	return x
}

func (d *Error) open(x *xmlio.Writer) {
	x.Open("Error")
	x.Elem("Code", d.Code)
	x.Elem("Message", d.Message)
	x.ElemIfNotEmpty("Region", d.Region)
}
