//go:build system

package upgrade

import (
	"fmt"
	"regexp"
	"strconv"
)

// count returns the sum of a metric's series in which a label has one of the given values, which
// are a regular expression. It is an error if the daemon has no such series.
func (d *daemon) count(metric, values string) (int, error) {
	body, err := d.do("GET", "/metrics", "")
	if err != nil {
		return 0, err
	}
	line := regexp.MustCompile(`(?m)^scuttlebutt_` + metric + `\{.*="(?:` + values + `)".*\} (\d+)$`)
	series := line.FindAllStringSubmatch(string(body), -1)
	if len(series) == 0 {
		return 0, fmt.Errorf("%s has no metric %s for %s", d.name, metric, values)
	}

	sum := 0
	for _, s := range series {
		n, err := strconv.Atoi(s[1])
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// checkUnderstood returns an error if the daemon has received a message that it could not decode.
// Anti-entropy makes up for such a message, so the daemon's keys would not reveal it.
func (d *daemon) checkUnderstood() error {
	n, err := d.count("dropped_total", "malformed|version")
	if err == nil && n > 0 {
		err = fmt.Errorf("%s (%s) could not decode %d messages", d.name, d.release.name, n)
	}
	return err
}
