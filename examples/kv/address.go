package main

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

// The ports of addresses that have none.
const (
	defaultGossipPort = "7946"
	defaultHTTPPort   = "8080"
)

// address is a network address from the command line.
type address struct {
	scheme string // http or https if the address was a URL, otherwise empty
	host   string // empty means all interfaces for a listener, and this host otherwise
	port   string // empty if the address had none
}

// parseAddress parses a host, a host:port whose port is at least minPort, or an HTTP or HTTPS URL
// without a path. It does not resolve host names.
func parseAddress(text string, minPort int) (a address, err error) {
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
		a.scheme, hostPort = u.Scheme, u.Host
	}
	if a.host, a.port, err = net.SplitHostPort(hostPort); err != nil {
		if a.host = unbracket(hostPort); !isHost(a.host) {
			return a, fmt.Errorf("%q is not host:port", text)
		}
		return a, nil
	}
	if n, err := strconv.ParseUint(a.port, 10, 16); err != nil || int(n) < minPort {
		return a, fmt.Errorf("%q: the port must be a number from %d to 65535", text, minPort)
	}
	if a.host != "" && !isHost(a.host) {
		return a, fmt.Errorf("%q: %q is neither an IP address nor a host name", text, a.host)
	}
	return a, nil
}

// hostPort returns the address as host:port. Without a port, a URL uses that of its scheme, as in
// any other program, and a bare host uses defaultPort.
func (a address) hostPort(defaultPort string) string {
	schemePort := map[string]string{"http": "80", "https": "443"}[a.scheme]
	return net.JoinHostPort(a.host, cmp.Or(a.port, schemePort, defaultPort))
}

// unbracket removes the brackets around an IPv6 address.
func unbracket(host string) string {
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		return host[1 : len(host)-1]
	}
	return host
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// isHost reports whether text is an IP address or could be a host name. A name of only digits and
// dots is a mistyped IP address or a port.
func isHost(text string) bool {
	return isIP(text) || strings.Trim(text, "0123456789.") != "" && !strings.ContainsAny(text, ` /\:,[]*?#"'`) && printable(text)
}
