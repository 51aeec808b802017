package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// maxLine limits a line of an event stream, which may hold a value in base64.
const maxLine = 2 * maxValue

// watch prints events until it is interrupted, which counts as success.
func (c *caller) watch(ctx context.Context) error {
	prefix := ""
	if len(c.args) > 0 {
		prefix = c.args[0]
	}
	if len(prefix) > maxKey {
		return usageError(fmt.Sprintf("a prefix must be at most %d bytes long, got %d", maxKey, len(prefix)))
	}
	err := c.request(ctx, http.MethodGet, "/v1/watch?state-end&prefix="+url.QueryEscape(prefix), nil, c.printEvents)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// printEvents prints the events of a stream. It always returns an error, even at the end of the
// stream.
func (c *caller) printEvents(r *response) error {
	r.timeout = math.MaxInt64 // there may be no changes for a long time
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLine)
	var kind string
	var data []byte
	for lines.Scan() {
		field, text, _ := strings.Cut(lines.Text(), ": ")
		switch {
		case field == "event":
			kind = text
		case field == "data":
			data = []byte(text)
		case field == "" && data != nil: // an empty line ends an event
			if err := c.printEvent(kind, data); err != nil {
				return err
			}
			data = nil
		}
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return fmt.Errorf("%s sent a line longer than %d bytes", c.addr, maxLine)
	}
	return fmt.Errorf("%s closed the watch: retry when the node is back, or watch another node", c.addr)
}

// eventJSON is what watch prints for each event with -json.
type eventJSON struct {
	Event string `json:"event"` // set, delete, or state-end
	*changeJSON
}

func (c *caller) printEvent(kind string, data []byte) error {
	var change changeJSON
	if err := json.Unmarshal(data, &change); err != nil {
		return fmt.Errorf("%s sent an event that is not valid JSON: %w", c.addr, err)
	}
	line := ""
	switch {
	case c.json && kind == "state-end":
		return c.printJSON(eventJSON{Event: kind})
	case kind != "set" && kind != "delete":
		return nil
	case c.json:
		return c.printJSON(eventJSON{kind, &change})
	case kind == "set":
		line = " " + quoteIfNeeded(string(change.Value))
	}
	key := quoteIfNeeded(change.Key)
	if strings.Contains(change.Key, " ") { // keep the key a single field
		key = strconv.Quote(change.Key)
	}
	_, err := fmt.Fprintln(c.stdout, kind+" "+key+line)
	return err
}
