package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
)

// role is what a client may do. Each has the rights of those before it.
type role int

const (
	unknown role = iota
	reader
	writer
)

var roles = map[string]role{"read": reader, "write": writer}

// access says who may do what. Nil: everybody may do everything.
type access struct {
	name      string // of the file
	authority bool   // clients can show certificates
	log       *slog.Logger

	mu     sync.Mutex
	text   [sha256.Size]byte // hash of the file, as it was last read
	tokens map[[sha256.Size]byte]role
	certs  map[string]role // by a name in the certificate; "*": any
}

// openAccess reads a file with a line for each client: ROLE token TOKEN, or ROLE cert NAME. The latter
// needs an authority that the daemon trusts.
func openAccess(name string, authority bool, log *slog.Logger) (*access, error) {
	if name == "" {
		return nil, nil
	}
	a := &access{name: name, authority: authority, log: log}
	if err := a.read(); err != nil {
		return nil, fmt.Errorf("-access: %w", err)
	}
	return a, nil
}

// read reads the file, and takes over what it says if that has changed. Errors show no token. a.mu is held, or nobody else has a yet.
func (a *access) read() error {
	text, err := os.ReadFile(a.name) // times do not tell: a copy may keep that of the original
	if err != nil {
		return err
	}
	sum := sha256.Sum256(text)
	if sum == a.text {
		return nil
	}
	a.text = sum
	tokens, certs := map[[sha256.Size]byte]role{}, map[string]role{}
	for i, line := range strings.Split(string(text), "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if len(words) != 3 || roles[words[0]] == unknown || words[1] != "token" && words[1] != "cert" {
			return fmt.Errorf("%s: line %d: want ROLE token TOKEN or ROLE cert NAME, where ROLE is read or write", a.name, i+1)
		}
		switch {
		case words[1] == "token":
			tokens[sha256.Sum256([]byte(words[2]))] = roles[words[0]]
		case a.authority:
			certs[words[2]] = roles[words[0]]
		default:
			return fmt.Errorf("%s: line %d: a cert rule needs -tls-ca, -tls-cert, and -tls-key", a.name, i+1)
		}
	}
	if len(tokens)+len(certs) == 0 {
		return fmt.Errorf("%s: %w", a.name, errors.New("the file lists no clients; add a line such as read token TOKEN"))
	}
	a.tokens, a.certs = tokens, certs
	return nil
}

// roleOf returns what the sender of a request may do.
func (a *access) roleOf(r *http.Request) role {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.read(); err != nil {
		a.log.Error("cannot reload the -access file; keeping the previous rules", "err", err)
	}
	have := unknown
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		have = a.tokens[sha256.Sum256([]byte(token))]
	}
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return have
	}
	cert := r.TLS.PeerCertificates[0] // the server has verified it
	have = max(have, a.certs["*"])
	for _, name := range cert.DNSNames {
		have = max(have, a.certs[name])
	}
	for _, uri := range cert.URIs {
		have = max(have, a.certs[uri.String()])
	}
	return have
}

// guard passes on the requests of those who may send them. Whether a daemon lives and is ready
// everybody may ask.
func (a *access) guard(next http.Handler) http.Handler {
	if a == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		need := reader
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			need = writer
		}
		switch have := a.roleOf(r); {
		case have >= need, r.URL.Path == "/healthz", r.URL.Path == "/readyz":
			next.ServeHTTP(w, r)
		case have == unknown:
			w.Header().Set("WWW-Authenticate", "Bearer")
			fail(w, http.StatusUnauthorized, "a token or a client certificate is needed, and it must be listed in the daemon's -access file")
		default:
			fail(w, http.StatusForbidden, "this client has read-only access; writing needs the write role in the daemon's -access file")
		}
	})
}
