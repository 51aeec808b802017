package access

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/parse"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

// role is what a client may do. Each role includes the ones before it.
type role int

const (
	roleNone role = iota
	roleRead
	roleWrite
)

var roles = map[string]role{"read": roleRead, "write": roleWrite}

// subject is the client that a rule applies to: either a token or a name in a certificate.
type subject struct {
	token [sha256.Size]byte // hashed, so that the duration of a lookup reveals nothing about it
	name  string            // a DNS name in lower case, a URI, or * for any certificate
}

func tokenSubject(token string) subject { return subject{token: sha256.Sum256([]byte(token))} }

func nameSubject(name string) subject {
	if !strings.Contains(name, ":") { // URIs are case-sensitive
		name = strings.ToLower(name)
	}
	return subject{name: name}
}

// subjectsOf returns the subjects whose rules apply to the holder of a certificate.
func subjectsOf(cert *x509.Certificate) []subject {
	subjects := []subject{nameSubject("*")}
	for _, name := range cert.DNSNames {
		subjects = append(subjects, nameSubject(name))
	}
	for _, uri := range cert.URIs {
		subjects = append(subjects, subject{name: uri.String()})
	}
	return subjects
}

// rules are the parsed contents of an access file. They are never modified after parsing.
type rules map[subject]role

// parseRules parses lines of the form "ROLE token TOKEN" or, if the daemon has client CAs, "ROLE
// cert NAME". It returns the rules of all valid lines, even with an error. The error describes the
// first invalid line, and never shows a token. Of two rules for one client, the later applies.
func parseRules(file textfile.File, hasCAs bool, log *slog.Logger) (rules, error) {
	lines, err := file.Lines()
	if err != nil {
		return nil, err
	}
	var errs []error
	parsed := rules{}
	for _, line := range lines {
		client, granted, err := parseRule(line, hasCAs)
		if err != nil {
			errs = append(errs, file.Errorf(line.Number, "%w", err))
			continue
		}
		if granted < parsed[client] { // either a demotion or a redundant rule
			log.Warn("a read rule in the -access file overrides an earlier write rule for the same client", "file", file.Name, "line", line.Number)
		}
		parsed[client] = granted
	}
	switch len(errs) {
	case 0:
		return parsed, nil
	case 1:
		return parsed, errs[0]
	default:
		return parsed, fmt.Errorf("%w (the first of %d invalid lines)", errs[0], len(errs))
	}
}

func parseRule(line textfile.Line, hasCAs bool) (subject, role, error) {
	words := strings.Fields(line.Text)
	if token, ok := parse.HashToken(line.Comment); ok && len(words) == 2 && strings.EqualFold(words[1], "token") {
		words = append(words, token)
	}
	if len(words) != 3 {
		return subject{}, roleNone, fmt.Errorf("want ROLE token TOKEN or ROLE cert NAME, got %d words; a token has no spaces, and a comment starts with #", len(words))
	}
	granted := roles[strings.ToLower(words[0])]
	kind := strings.ToLower(words[1])
	value := parse.Unquote(words[2])
	var err error
	switch {
	case granted == roleNone:
		err = errors.New("the first word must be the role: read or write")
	case value == "":
		err = errors.New("the token or name is empty")
	case kind == "token":
		return tokenSubject(value), granted, nil
	case kind != "cert":
		err = errors.New("the second word must be token or cert")
	case !hasCAs:
		err = errors.New("a cert rule needs -tls-ca, -tls-cert, and -tls-key")
	default:
		return nameSubject(value), granted, nil
	}
	return subject{}, roleNone, err
}
