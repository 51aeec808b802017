package model_test

import (
	"context"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func ExampleMap() {
	var colors model.Map[string]
	testhost.Attach(&colors) // in a real program: node.Attach("colors", &colors)

	ctx := context.Background()
	_ = colors.Set(ctx, "sky", "blue")
	_ = colors.Set(ctx, "grass", "green")
	_ = colors.Set(ctx, "sky", "gray")
	_ = colors.Delete(ctx, "grass")

	v, ok := colors.Get("sky")
	fmt.Println(v, ok, colors.Len())
	// Output: gray true 1
}

func ExampleMap_Update() {
	var visits model.Map[int]
	testhost.Attach(&visits)

	ctx := context.Background()
	for range 3 {
		_ = visits.Update(ctx, "home", func(n int, _ bool) int { return n + 1 })
	}
	fmt.Println(visits.Get("home"))
	// Output: 3 true
}

// A watch waits for changes until the loop exits or its context is done.
func ExampleMap_Watch() {
	var colors model.Map[string]
	testhost.Attach(&colors)

	ctx := context.Background()
	_ = colors.Set(ctx, "sky", "blue")
	_ = colors.Set(ctx, "grass", "green")

	for c := range colors.Watch(ctx, model.WatchConfig{State: true}) {
		if c.Deleted {
			fmt.Println(c.Key, "is gone, it was", c.Old)
			break
		}
		fmt.Println(c.Key, "is", c.Value)
		if !c.More { // the initial state is complete; now make a change
			_ = colors.Delete(ctx, "grass")
		}
	}
	// Output:
	// grass is green
	// sky is blue
	// grass is gone, it was green
}

func ExampleMap_Prefix() {
	type user struct{ Mail string }
	var m model.Map[user]
	testhost.Attach(&m)

	ctx := context.Background()
	_ = m.Set(ctx, "user/bob", user{"bob@example.org"})
	_ = m.Set(ctx, "user/amy", user{"amy@example.org"})
	_ = m.Set(ctx, "team/red", user{"red@example.org"})

	for key, u := range m.Prefix("user/") {
		fmt.Println(key, u.Mail)
	}
	// Output:
	// user/amy amy@example.org
	// user/bob bob@example.org
}
