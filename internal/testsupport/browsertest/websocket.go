package browsertest

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
)

// socket is a minimal WebSocket (RFC 6455) client for a local browser. It supports only text
// messages.
type socket struct {
	net.Conn
	in *bufio.Reader
}

func dial(address, path string) (*socket, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	s := &socket{conn, bufio.NewReader(conn)}
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n", path, address)
	answer, err := http.ReadResponse(s.in, nil)
	if err == nil && answer.StatusCode != http.StatusSwitchingProtocols {
		err = fmt.Errorf("WebSocket upgrade failed: %s", answer.Status)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return s, nil
}

const (
	finBit  = 0x80 // marks the final frame of a message
	opText  = 0x01
	opClose = 0x08
	maskBit = 0x80
)

// maskByte is repeated to form the masking key of client frames. Masking only protects against
// faulty proxies, so a constant key is sufficient here. The value must be nonzero, because Firefox
// rejects an all-zero key.
const maskByte = 1

// send writes a text message as a single masked frame.
func (s *socket) send(message []byte) error {
	frame := []byte{finBit | opText}
	switch n := len(message); {
	case n < 126:
		frame = append(frame, maskBit|byte(n))
	case n < 1<<16:
		frame = binary.BigEndian.AppendUint16(append(frame, maskBit|126), uint16(n))
	default:
		frame = binary.BigEndian.AppendUint64(append(frame, maskBit|127), uint64(n))
	}
	frame = append(frame, maskByte, maskByte, maskByte, maskByte)
	for _, b := range message {
		frame = append(frame, b^maskByte)
	}
	_, err := s.Write(frame)
	return err
}

// receive returns the next message.
func (s *socket) receive() (message []byte, err error) {
	for {
		head := make([]byte, 2)
		if _, err := io.ReadFull(s.in, head); err != nil {
			return nil, err
		}
		size := uint64(head[1])
		if more := map[uint64]int{126: 2, 127: 8}[size]; more > 0 {
			long := make([]byte, 8)
			if _, err := io.ReadFull(s.in, long[8-more:]); err != nil {
				return nil, err
			}
			size = binary.BigEndian.Uint64(long)
		}
		part := make([]byte, size)
		if _, err := io.ReadFull(s.in, part); err != nil {
			return nil, err
		}
		if head[0]&0x0f == opClose {
			return nil, io.EOF
		}
		message = append(message, part...)
		if head[0]&finBit != 0 {
			return message, nil
		}
	}
}
