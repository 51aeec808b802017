//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A lost majority is reported while it lasts, even if nothing waits to be collected.
func TestLostMajorityIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, log, registry := delayedNetwork(1), new(fixture.Log), prometheus.NewRegistry()
		a := startPod(t, network, "a", "a", collectQuickly, log.Use, fixture.Metrics(registry))
		startPod(t, network, "b", "b", collectQuickly)
		var byKeys, byBytes model.Map[string]
		fixture.Must(t, a.AttachWith("keys", &byKeys, gossip.SpaceConfig{MaxKeys: 1}))
		fixture.Must(t, a.AttachWith("bytes", &byBytes, gossip.SpaceConfig{MaxBytes: 1}))
		fixture.Must(t, byKeys.Set(t.Context(), "first", "value"))

		explains := func(text string) bool {
			hasRemedies := strings.Contains(text, "RetireUnreachable") && strings.Contains(text, "Config.ExcludeAfter")
			return hasRemedies && strings.Contains(text, "the majority is lost")
		}
		check := func(lost bool) {
			t.Helper()
			time.Sleep(time.Minute)
			for _, m := range []*model.Map[string]{&byKeys, &byBytes} {
				if err := m.Set(t.Context(), "second", "value"); !errors.Is(err, gossip.ErrQuota) || explains(err.Error()) != lost {
					t.Errorf("Set = %v, want ErrQuota that explains a lost majority: %t", err, lost)
				}
			}
			if got := a.Views(t.Context())[0].MajorityLost; got != lost {
				t.Errorf("View.MajorityLost = %t, want %t", got, lost)
			}
			if got := fixture.Scrape(t, registry)[`scuttlebutt_majority_lost{node="a"}`]; (got == 1) != lost {
				t.Errorf("the gauge is %v, want it to be 1: %t", got, lost)
			}
		}
		check(false)
		network.Crash("b")
		check(true)
		if !explains(log.String()) {
			t.Errorf("the log lacks the loss or a remedy:\n%s", log)
		}
		fixture.Must(t, a.Retire(t.Context(), "b"))
		check(false)
	})
}

// Each exclusion without a majority is logged once, with only its own voters. Other ways to lose a voter are not.
func TestExcludeAfterWarns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network, log := delayedNetwork(1), new(fixture.Log)
		afterMinute := func(c *gossip.Config) { c.ExcludeAfter = time.Minute }
		a := startPod(t, network, "a", "k", collectQuickly, afterMinute, log.Use)
		const warning = `level=WARN msg="excluding the missing nodes`
		for _, step := range []struct {
			start, crash  []string
			retire, warns bool
		}{
			{start: []string{"b", "c"}, crash: []string{"c"}},
			{crash: []string{"b"}, retire: true},
			{start: []string{"d", "e"}, crash: []string{"d", "e"}, warns: true},
			{start: []string{"f"}, crash: []string{"f"}, warns: true},
		} {
			before := len(log.Lines(warning))
			for _, name := range step.start {
				startPod(t, network, name, "k", collectQuickly, afterMinute)
			}
			time.Sleep(10 * time.Second)
			for _, name := range step.crash {
				network.Crash(name)
			}
			time.Sleep(50 * time.Second)
			if step.retire {
				fixture.Must(t, a.Retire(t.Context(), step.crash[0]))
			}
			time.Sleep(2 * time.Minute)

			got := log.Lines(warning)[before:]
			if step.warns && (len(got) != 1 || !strings.Contains(got[0], fmt.Sprint(step.crash))) {
				t.Errorf("after the crash of %s: logged %q, want one warning with those names", step.crash, got)
			}
			if !step.warns && len(got) > 0 {
				t.Errorf("after the crash of %s: logged %q, want no such warning", step.crash, got)
			}
		}
	})
}
