package access

import (
	"context"
	"crypto/x509"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
)

// recheckInterval is how often the role of a client is checked while its request runs.
const recheckInterval = time.Second

// Guard passes on the requests that the sender's role allows, and cuts off a request when its
// sender loses that role. Anyone may ask whether the daemon is alive and ready.
func (p *Policy) Guard(next http.Handler) http.Handler {
	if p == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" || r.URL.Path == "/readyz" {
			next.ServeHTTP(w, r)
			return
		}
		need := roleRead
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			need = roleWrite
		}
		client := credentialsOf(r)
		if token, ok := basicToken(w, r); ok {
			client.token = tokenSubject(parse.Unquote(strings.TrimSpace(token)))
		}
		have, certErr := p.roleOf(client, 0)
		if certErr != nil {
			w.Header().Set("Connection", "close") // only a new connection can present a renewed certificate
		}
		switch {
		case have >= need:
			serveWhile(next, w, r, func() bool {
				have, _ := p.roleOf(client, recheckInterval)
				if have < need {
					p.log.Info("cutting off a request because its client lost access", "client", r.RemoteAddr)
				}
				return have >= need
			})
		case have == roleNone:
			message := "a token or a client certificate is needed, and it must be listed in the daemon's -access file"
			if certErr != nil {
				message = "the client certificate is no longer valid: " + certErr.Error()
			}
			if offersBasic(r) {
				w.Header().Set("WWW-Authenticate", basicChallenge)
				message += "; in a browser, enter the token as the password"
			}
			w.Header().Add("WWW-Authenticate", "Bearer")
			api.WriteError(w, http.StatusUnauthorized, message)
		default:
			api.WriteError(w, http.StatusForbidden, "this client has read-only access; writing needs the write role in the daemon's -access file")
		}
	})
}

// serveWhile serves a request, and calls allowed every recheckInterval until the handler returns.
// If allowed returns false, serveWhile cancels the request's context, interrupts its reads and
// writes, and aborts the response, so that the client cannot mistake a part for the whole.
func serveWhile(next http.Handler, w http.ResponseWriter, r *http.Request, allowed func() bool) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var (
		mu        sync.Mutex // keeps the timer from using w after the handler has returned
		timer     *time.Timer
		done, cut bool
	)
	mu.Lock()
	timer = time.AfterFunc(recheckInterval, func() {
		ok := allowed()
		mu.Lock()
		defer mu.Unlock()
		switch {
		case done:
		case ok:
			timer.Reset(recheckInterval)
		default:
			cut = true
			cancel()
			rc, past := http.NewResponseController(w), time.Unix(1, 0)
			_ = rc.SetWriteDeadline(past) // fails only if the connection is closed already
			_ = rc.SetReadDeadline(past)
		}
	})
	mu.Unlock()
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		done = true
		timer.Stop()
		if cut {
			panic(http.ErrAbortHandler)
		}
	}()
	next.ServeHTTP(w, r.WithContext(ctx))
}

// credentials identify the sender of a request.
type credentials struct {
	token    subject             // zero without a token
	chain    []*x509.Certificate // leaf first; empty without a certificate
	verifier *certVerifier       // of the request's connection
}

func credentialsOf(r *http.Request) credentials {
	var c credentials
	if scheme, token, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok && strings.EqualFold(scheme, "Bearer") {
		c.token = tokenSubject(parse.Unquote(strings.TrimSpace(token)))
	}
	if r.TLS != nil {
		c.chain = r.TLS.PeerCertificates
	}
	c.verifier, _ = r.Context().Value(verifierKey{}).(*certVerifier)
	if c.verifier == nil {
		c.verifier = new(certVerifier)
	}
	return c
}

// verifierKey is the context key of a connection's *certVerifier.
type verifierKey struct{}

// ConnContext returns the context for a new connection. It lets Guard reuse the verification of the
// client's certificate across the requests of that connection.
func ConnContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, verifierKey{}, new(certVerifier))
}

// certVerifier verifies the client certificate of one connection. TLS does so only during the
// handshake, but the certificate can expire and its CA can be removed while the connection is open.
// The zero value is ready to use.
type certVerifier struct {
	mu      sync.Mutex
	checked time.Time
	err     error
}

// verify checks a chain against the current CAs. Checking signatures is slow, so a result is reused
// for recheckInterval.
func (v *certVerifier) verify(chain []*x509.Certificate, cas func() (*x509.CertPool, error)) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Since(v.checked) < recheckInterval {
		return v.err
	}
	v.checked = time.Now()
	opts := x509.VerifyOptions{Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, cert := range chain[1:] {
		opts.Intermediates.AddCert(cert)
	}
	if opts.Roots, v.err = cas(); v.err == nil {
		_, v.err = chain[0].Verify(opts)
	}
	return v.err
}
