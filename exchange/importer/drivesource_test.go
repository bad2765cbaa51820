package importer

import (
	"bytes"
	"io"
	"testing"

	"holdfast/exchange/miniodisk"
	"holdfast/internal/testsupport/miniotest"
)

func TestOversizedPartsAreSplit(t *testing.T) {
	files := miniotest.Unpack(t, miniotest.Single)
	volume, err := miniodisk.Open(t.Context(), miniodisk.Config{Drives: []miniodisk.Drive{miniodisk.NewDrive(files.Drives[0])}})
	if err != nil {
		t.Fatal(err)
	}
	const maxSize = 300_001
	added := 0
	for _, want := range files.Versions {
		if want.Bucket != "plain" {
			continue
		}
		k, err := volume.Lookup(t.Context(), want.Bucket, want.Key)
		if err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		parts := splitParts(k.Versions[0], maxSize)
		added += len(parts) - len(k.Versions[0].Parts)
		for n, p := range parts {
			body, size, err := p.adopted(k.Versions[0], miniodisk.ReadOptions{}).Open(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			read, err := io.Copy(&got, body)
			body.Close()
			if err != nil || read != size || size > maxSize || n > 0 && p.number <= parts[n-1].number {
				t.Errorf("%s: part %+v has %d bytes: %v", want.Key, p, read, err)
			}
		}
		if len(parts) == 0 || !bytes.Equal(got.Bytes(), want.Content()) {
			t.Errorf("%s: the %d parts differ from the object", want.Key, len(parts))
		}
	}
	if added == 0 {
		t.Error("no part was split")
	}
}
