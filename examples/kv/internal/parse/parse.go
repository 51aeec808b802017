// Package parse parses addresses, durations, times, sizes, and lists in the forms that people type.
// Its errors never quote the text, which may be a misplaced secret.
package parse

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// ListSeparators are the characters that separate the items of a list.
const ListSeparators = ", \t\r\n"

// List splits text at commas and white space, and ignores them at either end. Two commas in a
// row suggest an unset variable, so they yield an empty item for the caller to reject.
func List(text string) (items []string) {
	text = strings.Trim(text, ListSeparators)
	if text == "" {
		return nil
	}
	for part := range strings.SplitSeq(text, ",") {
		words := strings.Fields(part)
		if len(words) == 0 {
			words = []string{""}
		}
		items = append(items, words...)
	}
	return items
}

// Trim removes white space and byte order marks from both ends of s.
func Trim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
}

// Unquote removes one pair of straight or typographic quotes around s.
func Unquote(s string) string {
	for _, q := range [][2]string{{`"`, `"`}, {`'`, `'`}, {"“", "”"}, {"‘", "’"}} {
		if rest, ok := strings.CutPrefix(s, q[0]); ok {
			if inner, ok := strings.CutSuffix(rest, q[1]); ok {
				return inner
			}
		}
	}
	return s
}

// HashToken returns the token in text that looks like a comment. Generated tokens can start with #,
// so where a token is expected, one such word is a token. A real comment may follow it.
func HashToken(text string) (token string, ok bool) {
	words := strings.Fields(text)
	textFollows := len(words) > 1 && words[1][0] != '#'
	if len(words) == 0 || strings.Trim(words[0], "#") == "" || textFollows {
		return "", false
	}
	return words[0], true
}

// IsPrintable reports whether s is valid UTF-8 with only printable characters.
func IsPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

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

// timeSyntax matches a date, a time of day, and either UTC or the hours and minutes of an offset.
var timeSyntax = regexp.MustCompile(`^([0-9-]+)[Tt ]([0-9:.,]+) ?(?:[Zz]|UTC|([+-][0-9]{2})(?::?([0-9]{2}))?)$`)

// Time parses RFC 3339 and the variants that databases and strftime print: a space before the time
// or the zone, and a zone such as +0100, +01, or UTC. It rejects a time without a zone, which is
// ambiguous.
func Time(text string) (time.Time, error) {
	parts := timeSyntax.FindStringSubmatch(text)
	if parts == nil {
		return time.Time{}, errors.New("want a time with a zone, such as 2030-01-02T15:04:05Z")
	}
	offset := cmp.Or(parts[3], "+00") + ":" + cmp.Or(parts[4], "00")
	return time.Parse(time.RFC3339, parts[1]+"T"+parts[2]+offset)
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
	n.Add(n, big.NewInt(int64(rest.Sign())))
	if !n.IsInt64() {
		return 0, errors.New("the size is out of range")
	}
	return n.Int64(), nil
}

// ErrNotHostPort is the error for an address that has none of the accepted forms.
var ErrNotHostPort = errors.New("the address is not host:port")

// Address is a network address from the command line.
type Address struct {
	Scheme string // http or https if the address was a URL, SRV for such a seed, otherwise empty
	Host   string // empty means all interfaces for a listener, and this host otherwise
	Port   string // empty if the address had none
}

// Addr parses a host, a host:port whose port is at least minPort, or an HTTP or HTTPS URL
// without a path. It does not resolve host names.
func Addr(text string, minPort int) (Address, error) { return parseAddr(text, minPort, isHost) }

// LocalAddr is like Addr, but the host may also be the name of a network interface.
func LocalAddr(text string, minPort int) (Address, error) {
	return parseAddr(text, minPort, func(host string) bool { return isHost(host) || isAdapterName(host) })
}

func parseAddr(text string, minPort int, isValidHost func(string) bool) (Address, error) {
	text = strings.TrimSpace(text)
	if strings.Contains(text, "@") {
		return Address{}, errors.New("an address cannot contain a user name or password")
	}
	a, err := splitAddr(text, minPort, isValidHost)
	if err != nil {
		return a, cmp.Or(checkPunctuation(text), err)
	}
	return a, nil
}

// checkPunctuation returns an error if an invalid address has the quotes or brackets of a list in JSON or YAML.
func checkPunctuation(text string) error {
	if strings.ContainsAny(text, `"'“”‘’`) {
		return errors.New("the address has quotes; write addresses without quotes or JSON brackets")
	}
	// The caller splits a list at its commas, so an item has only one of the brackets, unless it is the only item.
	isUnbalanced := strings.Count(text, "[") != strings.Count(text, "]")
	inner := Unbracket(text)
	enclosesNonIP := inner != text && !IsIP(inner)
	if isUnbalanced || enclosesNonIP {
		return errors.New("brackets can enclose only an IPv6 address")
	}
	return nil
}

func splitAddr(text string, minPort int, isValidHost func(string) bool) (a Address, err error) {
	hostPort := text
	if strings.Contains(text, "://") {
		u, err := url.Parse(text)
		isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
		if !isHTTP || u.Host == "" {
			return a, errors.New("the address is not a valid http or https URL")
		}
		if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
			return a, errors.New("the URL cannot have a path or query")
		}
		a.Scheme, hostPort = u.Scheme, u.Host
	}
	if a.Host, a.Port, err = net.SplitHostPort(hostPort); err != nil {
		a.Host = Unbracket(hostPort)
		if !isValidHost(a.Host) {
			return a, ErrNotHostPort
		}
		return a, nil
	}
	if n, err := strconv.ParseUint(a.Port, 10, 16); err != nil || int(n) < minPort {
		return a, fmt.Errorf("the port must be a number from %d to 65535", minPort)
	}
	if a.Host != "" && !isValidHost(a.Host) {
		return a, errors.New("the host is neither an IP address nor a host name")
	}
	return a, nil
}

// SRV is the Scheme of a seed that stands for the SRV records of its Host.
const SRV = "srv"

// Seed parses the gossip address of another node, which may also have the form srv://NAME.
func Seed(text string) (Address, error) {
	scheme, name, ok := strings.Cut(strings.TrimSpace(text), "://")
	if !ok || !strings.EqualFold(scheme, SRV) || strings.Contains(name, "@") { // Addr rejects a password
		return Addr(text, 1)
	}
	name = strings.TrimSuffix(name, "/")
	if IsIP(name) || !isHost(name) {
		return Address{}, cmp.Or(checkPunctuation(text), errors.New("srv:// must be followed by a DNS name without a port"))
	}
	return Address{Scheme: SRV, Host: name}, nil
}

// HostPort returns the address as host:port. Without a port, a URL uses that of its scheme, as in
// any other program, and a bare host uses defaultPort.
func (a Address) HostPort(defaultPort string) string {
	schemePort := map[string]string{"http": "80", "https": "443"}[a.Scheme]
	return net.JoinHostPort(a.Host, cmp.Or(a.Port, schemePort, defaultPort))
}

// Unbracket removes the brackets around an IPv6 address.
func Unbracket(host string) string {
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		return host[1 : len(host)-1]
	}
	return host
}

// IsIP reports whether host is an IP address.
func IsIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// isHost reports whether text is an IP address or could be a host name. A name of only digits and
// dots is a mistyped IP address or a port.
func isHost(text string) bool {
	if IsIP(text) {
		return true
	}
	numeric := strings.Trim(text, "0123456789.") == ""
	return !numeric && !strings.ContainsAny(text, ` /\:,[]*?#"'`) && IsPrintable(text)
}

// isAdapterName reports whether text has several words, and could be the name of a network
// interface on Windows, such as "Ethernet 2" or "Local Area Connection* 2".
func isAdapterName(text string) bool {
	words := strings.Split(text, " ")
	if len(words) < 2 || slices.Contains(words, "") || slices.ContainsFunc(words, IsIP) {
		return false
	}
	return !strings.ContainsAny(text, `/\:,[]"'`) && IsPrintable(text)
}
