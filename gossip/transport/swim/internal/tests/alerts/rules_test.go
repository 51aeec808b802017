//go:build system

package alerts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A ruleFile is the file of alerting rules that users install.
type ruleFile struct {
	path    string
	alerts  []string
	sides   []side
	metrics map[string]bool // the metrics that the file mentions
}

var nameAndExpr = regexp.MustCompile(`(?s)^(\w+).*?\n +expr: (?:>-)?(.*?)\n +(?:for|labels|annotations):`)

func readRules(t *testing.T) *ruleFile {
	t.Helper()
	path, err := filepath.Abs("../../../../../../examples/monitoring/alerts.yml")
	fixture.Must(t, err)
	text, err := os.ReadFile(path)
	fixture.Must(t, err)

	f := &ruleFile{path: path, metrics: map[string]bool{}}
	for _, rule := range strings.Split(string(text), "- alert: ")[1:] {
		match := nameAndExpr.FindStringSubmatch(rule)
		if match == nil {
			t.Fatalf("cannot find the expression of the alert %s", rule)
		}
		f.alerts = append(f.alerts, match[1])
		f.sides = append(f.sides, findSides(match[1], match[2])...)
	}
	for _, name := range regexp.MustCompile(`scuttlebutt_[a-z_]+`).FindAllString(string(text), -1) {
		f.metrics[strings.TrimSuffix(name, "_bucket")] = true
	}
	if len(f.alerts) == 0 {
		t.Fatalf("%s has no alerts", path)
	}
	return f
}

// An expectation is a query and its result, in the notation of promtool's tests.
type expectation struct {
	Query string   `json:"expr"`
	At    string   `json:"eval_time"`
	Want  []sample `json:"exp_samples"`
}

type sample struct {
	Labels string  `json:"labels"`
	Value  float64 `json:"value"`
}

func minutes(n int) string { return fmt.Sprint(n, "m") }

// quietAt expects that no alert is firing at a scrape.
func quietAt(scrape int) expectation {
	return expectation{Query: `ALERTS{alertstate="firing"}`, At: minutes(scrape)}
}

// firesAt expects that all the given alerts are firing at a scrape.
func firesAt(scrape int, alerts []string) expectation {
	e := expectation{
		Query: fmt.Sprintf(`group by (alertname) (ALERTS{alertstate="firing",alertname=~%q})`, strings.Join(alerts, "|")),
		At:    minutes(scrape),
	}
	for _, name := range alerts {
		e.Want = append(e.Want, sample{fmt.Sprintf("{alertname=%q}", name), 1})
	}
	return e
}

// neverFires expects that no alerts but the given ones fire during the recording. A failure shows
// the number of evaluations at which each of the others did.
func (r *recording) neverFires(except []string) expectation {
	const query = `count_over_time(ALERTS{alertstate="firing",alertname!~%q}[%s])`
	return expectation{Query: fmt.Sprintf(query, strings.Join(except, "|"), minutes(len(r.scrapes))), At: minutes(r.last())}
}

// check evaluates the rules over a recording, and fails the test unless all expectations are met.
func (f *ruleFile) check(t *testing.T, rec *recording, want ...expectation) {
	t.Helper()
	// An evaluation takes longer the more history it has, so long recordings get fewer of them.
	interval := 1 + len(rec.scrapes)/300
	input, err := json.Marshal(map[string]any{ // JSON is also YAML
		"rule_files":          []string{f.path},
		"evaluation_interval": minutes(interval),
		"tests":               []any{map[string]any{"interval": "1m", "input_series": rec.series(), "promql_expr_test": want}},
	})
	fixture.Must(t, err)
	path := filepath.Join(t.TempDir(), "test.yml")
	fixture.Must(t, os.WriteFile(path, input, 0o600))

	out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", path).CombinedOutput()
	if err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
