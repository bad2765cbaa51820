package browsertest

import (
	"encoding/json"
	"errors"
	"sync"
	"time"
)

// values holds the parameters of a command.
type values map[string]any

// message is a command, a response or an event.
type message struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *protocolError  `json:"error,omitempty"`
}

type protocolError struct {
	Message string `json:"message"`
}

// connection matches responses to commands and collects events.
type connection struct {
	send func(text []byte) error

	mu      sync.Mutex
	lastID  int
	pending map[int]chan message
	events  []message
}

// connect returns a connection that uses the given functions to send commands and to receive
// responses and events. The connection stops reading when receive returns an error.
func connect(send func(text []byte) error, receive func() (message, error)) *connection {
	c := &connection{send: send, pending: map[int]chan message{}}
	go c.readLoop(receive)
	return c
}

func (c *connection) readLoop(receive func() (message, error)) {
	for {
		m, err := receive()
		c.mu.Lock()
		if err != nil { // the browser has exited
			for _, answer := range c.pending {
				close(answer)
			}
			c.pending = nil
			c.mu.Unlock()
			return
		}
		if answer := c.pending[m.ID]; answer != nil {
			delete(c.pending, m.ID)
			answer <- m
		} else {
			c.events = append(c.events, m)
		}
		c.mu.Unlock()
	}
}

// call sends a command and decodes the response into result. If session is not empty, the command
// is sent to the page with that session ID.
func (c *connection) call(session, method string, params values, result any) error {
	text, err := json.Marshal(params)
	if err != nil {
		return err
	}
	answer := make(chan message, 1)
	c.mu.Lock()
	if c.pending == nil {
		c.mu.Unlock()
		return errors.New(method + ": browser has exited")
	}
	c.lastID++
	c.pending[c.lastID] = answer
	text, err = json.Marshal(message{ID: c.lastID, Session: session, Method: method, Params: text})
	if err == nil {
		err = c.send(text)
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}
	select {
	case m, ok := <-answer:
		switch {
		case !ok:
			return errors.New(method + ": browser has exited")
		case m.Error != nil:
			return errors.New(method + ": " + m.Error.Message)
		case result != nil:
			return json.Unmarshal(m.Result, result)
		}
		return nil
	case <-time.After(Timeout):
		return errors.New(method + ": timed out waiting for the browser")
	}
}
