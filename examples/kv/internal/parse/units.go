package parse

import (
	"errors"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var days = regexp.MustCompile(`[0-9.]+d`)

// Duration is time.ParseDuration with the additional unit d, which is 24 hours.
func Duration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(days.ReplaceAllStringFunc(strings.TrimSpace(text), func(part string) string {
		n, err := strconv.ParseFloat(strings.TrimSuffix(part, "d"), 64)
		if err != nil {
			return part // ParseDuration rejects it
		}
		return strconv.FormatFloat(24*n, 'f', -1, 64) + "h"
	}))
	if err != nil {
		return 0, errors.New("want a duration with a unit, such as 500ms, 30s, 10m, 12h, or 7d, of less than 292 years")
	}
	return d, nil
}

var sizeSyntax = regexp.MustCompile(`^(-?[0-9]*\.?[0-9]+) *([a-z]*?)b?$`)

// sizeUnits are the units of sizes, in lowercase and without the optional B.
var sizeUnits = map[string]int64{
	"":  1,
	"k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// Size parses a number of bytes with an optional unit: 100MB is 100,000,000 bytes, and 1.5KiB
// is 1,536. It rounds a fraction of a byte up, because a size of 0 can mean no limit.
func Size(text string) (int64, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if n, err := strconv.ParseInt(text, 0, 64); err == nil { // every form that package flag accepts
		return n, nil
	}
	parts := sizeSyntax.FindStringSubmatch(text)
	if parts == nil || sizeUnits[parts[2]] == 0 {
		return 0, errors.New("want a number of bytes with an optional unit, such as 4096, 100MB, or 1.5GiB")
	}
	size, _ := new(big.Rat).SetString(parts[1]) // sizeSyntax has matched a decimal number
	size.Mul(size, big.NewRat(sizeUnits[parts[2]], 1))
	n, rest := new(big.Int).QuoRem(size.Num(), size.Denom(), new(big.Int))
	if n.Add(n, big.NewInt(int64(rest.Sign()))); !n.IsInt64() {
		return 0, errors.New("the size is out of range")
	}
	return n.Int64(), nil
}
