package parse

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// Address is a network address from the command line.
type Address struct {
	Scheme string // http or https if the address was a URL, otherwise empty
	Host   string // empty means all interfaces for a listener, and this host otherwise
	Port   string // empty if the address had none
}

// Addr parses a host, a host:port whose port is at least minPort, or an HTTP or HTTPS URL
// without a path. It does not resolve host names.
func Addr(text string, minPort int) (a Address, err error) {
	text = strings.TrimSpace(text)
	if strings.Contains(text, "@") { // do not repeat a password
		return a, errors.New("an address cannot contain a user name or password")
	}
	hostPort := text
	if strings.Contains(text, "://") {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return a, fmt.Errorf("%q is not a valid http or https URL", text)
		}
		if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
			return a, fmt.Errorf("%q: the URL cannot have a path or query; use %s://%s", text, u.Scheme, u.Host)
		}
		a.Scheme, hostPort = u.Scheme, u.Host
	}
	if a.Host, a.Port, err = net.SplitHostPort(hostPort); err != nil {
		if a.Host = Unbracket(hostPort); !isHost(a.Host) {
			return a, fmt.Errorf("%q is not host:port", text)
		}
		return a, nil
	}
	if n, err := strconv.ParseUint(a.Port, 10, 16); err != nil || int(n) < minPort {
		return a, fmt.Errorf("%q: the port must be a number from %d to 65535", text, minPort)
	}
	if a.Host != "" && !isHost(a.Host) {
		return a, fmt.Errorf("%q: %q is neither an IP address nor a host name", text, a.Host)
	}
	return a, nil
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

// CanonicalHost returns a host name in lowercase and without a final dot.
func CanonicalHost(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

// IsIP reports whether host is an IP address.
func IsIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// isHost reports whether text is an IP address or could be a host name. A name of only digits and
// dots is a mistyped IP address or a port.
func isHost(text string) bool {
	return IsIP(text) || strings.Trim(text, "0123456789.") != "" && !strings.ContainsAny(text, ` /\:,[]*?#"'`) && IsPrintable(text)
}
