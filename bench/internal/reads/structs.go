package reads

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

type featureFlag struct {
	Enabled bool
	Percent int
	Teams   []string
	Labels  map[string]string
	Changed time.Time
	Rules   []flagRule
}

type flagRule struct {
	Attribute, Op string
	Values        []string
	Percent       int
}

func newFeatureFlag(rules int) featureFlag {
	f := featureFlag{
		Enabled: true,
		Percent: 10,
		Teams:   []string{"red", "blue"},
		Labels:  map[string]string{"owner": "search"},
		Changed: time.Unix(1.8e9, 0),
	}
	for range rules {
		f.Rules = append(f.Rules, flagRule{Attribute: "user", Op: "in", Values: numbered("user-%07d", 16), Percent: 50})
	}
	return f
}

// compareStructs stores value under all keys, and calls compare for Get and for GetShared.
func compareStructs(ctx context.Context, keys []string, value featureFlag, compare func(callPair) error) (err error) {
	codec, err := model.DefaultCodec[featureFlag]()
	if err != nil {
		return err
	}
	encoded, err := codec.Append(nil, value)
	if err != nil {
		return err
	}

	node, err := startWithStub(ctx, []string{"node"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()

	var flags model.Map[featureFlag]
	if err := node.Attach("flags", &flags); err != nil {
		return err
	}
	var mu sync.RWMutex
	local := map[string]featureFlag{}
	for _, key := range keys {
		local[strings.Clone(key)] = value // see syncStore.set
		if err := flags.Set(ctx, key, value); err != nil {
			return err
		}
	}

	rules := len(value.Rules)
	get := func(key string) bool {
		f, _ := flags.Get(key)
		return f.Enabled && len(f.Rules) == rules
	}
	getShared := func(key string) bool {
		f, _ := flags.GetShared(key)
		return f.Enabled && len(f.Rules) == rules
	}
	plain := func(key string) bool {
		mu.RLock()
		f := local[key]
		mu.RUnlock()
		return f.Enabled && len(f.Rules) == rules
	}

	size := fmt.Sprintf("struct of %d B", len(encoded))
	if err := compare(callPair{name: "Get, " + size, library: get, plain: plain}); err != nil {
		return err
	}
	return compare(callPair{name: "GetShared, " + size, library: getShared, plain: plain})
}
