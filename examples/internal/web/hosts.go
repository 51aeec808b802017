package web

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// AllowsHost reports whether r is addressed to localhost, an IP address, or one of the given names.
// It ignores case, ports, and a final dot.
//
// The check prevents DNS rebinding, in which a web page points its own host name at a server, and
// so makes its requests same-origin. No site controls localhost or an IP address, and only clients
// other than browsers omit the host.
func AllowsHost(r *http.Request, names []string) bool {
	host := HostName(r.Host)
	_, err := netip.ParseAddr(host)
	isIP := err == nil
	isListed := slices.ContainsFunc(names, func(name string) bool { return HostName(name) == host })
	return isIP || isListed || host == "localhost" || host == ""
}

// HostName returns the host of a host or host:port, in lowercase and without a final dot.
func HostName(hostport string) string {
	host := (&url.URL{Host: hostport}).Hostname()
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
