// Package payer parses a bucket's RequestPaymentConfiguration. Holdfast does no billing. However,
// as on AWS, another account that accesses a Requester Pays bucket must acknowledge the charge in
// each request.
package payer

import (
	"cmp"

	"holdfast/internal/xmlio"
)

// MaxBytes is the maximum size of a document.
const MaxBytes = 4 << 10

// Payer specifies who pays for requests.
type Payer string

// Payer values. The default for a new bucket is BucketOwner.
const (
	BucketOwner Payer = "BucketOwner"
	Requester   Payer = "Requester"
)

// Parse parses a RequestPaymentConfiguration document.
func Parse(doc string) (Payer, error) {
	f, err := xmlio.DecodeFields(doc, "RequestPaymentConfiguration", MaxBytes, "Payer")
	if err != nil {
		return "", err
	}
	p, err := f.OneOf("Payer", string(BucketOwner), string(Requester))
	return Payer(p), err
}

// WriteXML writes the RequestPaymentConfiguration document to x.
func (p Payer) WriteXML(x *xmlio.Writer) {
	x.Root("RequestPaymentConfiguration")
	x.Elem("Payer", string(cmp.Or(p, BucketOwner)))
	x.Close("RequestPaymentConfiguration")
}
