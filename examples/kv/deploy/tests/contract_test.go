package tests

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
)

func init() {
	for _, kind := range []string{"text/html", "text/css", "text/javascript", "text/event-stream", "application/x-ndjson"} {
		openapi3filter.RegisterBodyDecoder(kind, openapi3filter.PlainBodyDecoder)
	}
}

// generalHeaders are the response headers that the description need not mention.
var generalHeaders = []string{
	"Accept-Ranges", "Cache-Control", "Connection", "Content-Disposition", "Content-Length", "Content-Security-Policy",
	"Content-Type", "Cross-Origin-Resource-Policy", "Date", "Vary", "X-Accel-Buffering", "X-Content-Type-Options",
	"X-Frame-Options", "X-Go-Pprof",
}

// A contract sends requests, and compares them and their responses with the description. It is safe
// for concurrent use.
type contract struct {
	t   *testing.T
	doc *openapi3.T

	mu   sync.Mutex
	seen map[string]bool // responses that occurred, such as "GET /v1/kv 200"
}

func newContract(t *testing.T) *contract {
	c := &contract{t: t, doc: readOpenAPI(t), seen: map[string]bool{}}
	for _, item := range c.doc.Paths.Map() {
		for _, op := range item.Operations() {
			for _, response := range op.Responses.Map() {
				for _, content := range response.Value.Content {
					forbidUnknownFields(content.Schema)
				}
			}
		}
	}
	forbidUnknownFields(c.doc.Components.Schemas["Change"])
	return c
}

// forbidUnknownFields makes an undescribed field an error. The file itself allows them, so that
// generated clients keep working when a field is added.
func forbidUnknownFields(ref *openapi3.SchemaRef) {
	if ref == nil {
		return
	}
	s := ref.Value
	if len(s.Properties) > 0 && s.AdditionalProperties.Has == nil {
		s.AdditionalProperties.Has = new(false)
	}
	for _, property := range s.Properties {
		forbidUnknownFields(property)
	}
	forbidUnknownFields(s.Items)
	forbidUnknownFields(s.AdditionalProperties.Schema)
}

// A call is a request, and the status that it must get.
type call struct {
	request string // such as "GET /v1/kv?limit=1"
	want    int
	header  string // such as "If-Match: *"; it may replace the default, a token that can write
	body    string
	general bool // any request can get this response, so the default response may describe it
}

// check makes a call, and returns the headers of the response.
func (c *contract) check(d *daemon, call call) http.Header {
	c.t.Helper()
	header, err := c.try(d, call)
	if err != nil {
		c.t.Errorf("%.80s (%s): %v", call.request, call.header, err)
	}
	return header
}

// wrongStatus is the error for a response with another status than the call wants.
type wrongStatus int

func (s wrongStatus) Error() string { return fmt.Sprint("got ", int(s)) }

// try is like check, but returns the first difference instead of failing the test.
func (c *contract) try(d *daemon, call call) (http.Header, error) {
	method, target, _ := strings.Cut(call.request, " ")
	req, err := http.NewRequest(method, d.url+target, strings.NewReader(call.body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+writeToken)
	req.Header.Set("Content-Type", "application/octet-stream")
	if name, value, ok := strings.Cut(call.header, ": "); name == "Host" {
		req.Host = value
	} else if ok {
		req.Header.Set(name, value)
	}
	input, err := c.route(req)
	if err != nil {
		return nil, err
	}
	if call.want < 400 {
		if err := openapi3filter.ValidateRequest(c.t.Context(), input); err != nil {
			return nil, fmt.Errorf("the description forbids this request: %w", err)
		}
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := c.readBody(resp)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != call.want {
		return nil, fmt.Errorf("%w %.200q, want status %d", wrongStatus(resp.StatusCode), body, call.want)
	}
	return resp.Header, c.checkResponse(input, resp, body, call.general)
}

// route finds the operation that describes a request.
func (c *contract) route(req *http.Request) (*openapi3filter.RequestValidationInput, error) {
	for path, item := range c.doc.Paths.Map() {
		pattern := regexp.MustCompile("^" + strings.NewReplacer("{", "(?P<", "}", ">.+)").Replace(path) + "$")
		match, op := pattern.FindStringSubmatch(req.URL.Path), item.GetOperation(req.Method)
		if match == nil || op == nil {
			continue
		}
		params := map[string]string{}
		for i, name := range pattern.SubexpNames()[1:] {
			params[name] = match[i+1]
		}
		return &openapi3filter.RequestValidationInput{
			Request: req, PathParams: params,
			Route:   &routers.Route{Spec: c.doc, Path: path, PathItem: item, Method: req.Method, Operation: op},
			Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, SkipSettingDefaults: true},
		}, nil
	}
	return nil, errors.New("no operation describes this request")
}

// readBody returns the body of a response. It reads a watch only up to the event state-end, and
// checks that at least one change precedes it, and that the changes match their schema.
func (c *contract) readBody(resp *http.Response) ([]byte, error) {
	if resp.Header.Get("Content-Type") != "text/event-stream" {
		return io.ReadAll(resp.Body)
	}
	var (
		body    bytes.Buffer
		event   string
		changes int
	)
	for lines := bufio.NewScanner(io.TeeReader(resp.Body, &body)); event != "state-end" && lines.Scan(); {
		switch field, value, _ := strings.Cut(lines.Text(), ": "); {
		case field == "event":
			event = value
		case field == "data" && (event == "set" || event == "delete"):
			var change any
			if err := json.Unmarshal([]byte(value), &change); err != nil {
				return nil, err
			}
			if err := c.doc.Components.Schemas["Change"].Value.VisitJSON(change); err != nil {
				return nil, err
			}
			changes++
		}
	}
	if event != "state-end" || changes == 0 {
		return nil, fmt.Errorf("got the events %q, want changes and then state-end", &body)
	}
	return body.Bytes(), nil
}

func (c *contract) checkResponse(input *openapi3filter.RequestValidationInput, resp *http.Response, body []byte, general bool) error {
	responses := input.Route.Operation.Responses
	status, described := fmt.Sprint(resp.StatusCode), responses.Status(resp.StatusCode)
	if described == nil && general {
		status, described = "default", responses.Default()
	}
	if described == nil {
		return fmt.Errorf("status %d is not described", resp.StatusCode)
	}
	c.mu.Lock()
	c.seen[input.Route.Method+" "+input.Route.Path+" "+status] = true
	c.mu.Unlock()
	known := slices.Clone(generalHeaders)
	for name := range described.Value.Headers {
		known = append(known, http.CanonicalHeaderKey(name))
	}
	for name := range resp.Header {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the response header %s is not described", name)
		}
	}
	if len(body) > 0 && len(described.Value.Content) == 0 {
		return fmt.Errorf("the body %.200q is not described", body)
	}
	return openapi3filter.ValidateResponse(c.t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: input, Status: resp.StatusCode, Header: resp.Header, Body: io.NopCloser(bytes.NewReader(body)),
	})
}

// unseen returns the described responses that have not occurred, in sorted order.
func (c *contract) unseen() (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for path, item := range c.doc.Paths.Map() {
		for method, op := range item.Operations() {
			for status := range op.Responses.Map() {
				if name := method + " " + path + " " + status; !c.seen[name] {
					names = append(names, name)
				}
			}
		}
	}
	slices.Sort(names)
	return names
}
