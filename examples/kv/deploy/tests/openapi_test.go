package tests

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/server"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/debug"
)

// readOpenAPI returns the description, after checking that it is valid OpenAPI.
func readOpenAPI(t *testing.T) *openapi3.T {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromFile("../openapi.yaml")
	must(t, err)
	must(t, doc.Validate(t.Context(), openapi3.EnableSchemaFormatValidation()))
	return doc
}

// The description has exactly the methods, paths, and query parameters of the server's routing table.
func TestOpenAPIRoutes(t *testing.T) {
	described := map[string][]string{}
	for path, item := range readOpenAPI(t).Paths.Map() {
		for method, op := range item.Operations() {
			var names []string
			for _, p := range slices.Concat(item.Parameters, op.Parameters) {
				if p.Value.In == openapi3.ParameterInQuery {
					names = append(names, p.Value.Name)
				}
			}
			described[method+" "+path] = slices.Sorted(slices.Values(names))
		}
	}
	for _, route := range server.Routes() {
		name := route.Method + " " + route.Path
		got, ok := described[name]
		if want := slices.Sorted(slices.Values(route.Parameters)); !ok {
			t.Errorf("%s is served, but not described", name)
		} else if !slices.Equal(got, want) {
			t.Errorf("%s: the described query parameters are %q, want %q", name, got, want)
		}
		delete(described, name)
	}
	for name := range described {
		t.Errorf("%s is described, but not served", name)
	}
}

// Many fields appear only during a fault, so responses alone would not show that one is missing.
func TestOpenAPIFields(t *testing.T) {
	schemas := readOpenAPI(t).Components.Schemas
	for _, value := range []any{
		api.Error{}, api.Change{}, api.Joined{},
		debug.MemberDetails{}, debug.Status{}, debug.Space{}, debug.Lag{}, debug.Collection{}, debug.Store{}, debug.Explanation{},
	} {
		typ := reflect.TypeOf(value)
		var fields, required []string
		for _, field := range reflect.VisibleFields(typ) {
			if field.Anonymous {
				continue
			}
			name, option, _ := strings.Cut(field.Tag.Get("json"), ",")
			fields = append(fields, name)
			if !strings.HasPrefix(option, "omit") {
				required = append(required, name)
			}
		}
		slices.Sort(fields)
		schema := schemas[strings.TrimSuffix(typ.Name(), "Details")].Value
		if got := slices.Sorted(maps.Keys(schema.Properties)); !slices.Equal(got, fields) {
			t.Errorf("properties of %s: got %q, want %q", typ.Name(), got, fields)
		}
		if !slices.Equal(schema.Required, required) {
			t.Errorf("required properties of %s: got %q, want %q", typ.Name(), schema.Required, required)
		}
	}
}
