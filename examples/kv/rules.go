package main

import (
	"errors"
	"fmt"
	"strings"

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

// rules are the parsed contents of an access file. They are never modified after parsing.
type rules map[subject]role

// parseRules parses lines of the form "ROLE token TOKEN" or, if the daemon has client CAs, "ROLE cert
// NAME". It returns the rules of all valid lines, even with an error. The error describes the first
// invalid line, and never shows a token.
func parseRules(file textfile.File, hasCAs bool) (rules, error) {
	lines, err := file.Lines()
	if err != nil {
		return nil, err
	}
	var errs []error
	parsed, lineOf := rules{}, map[subject]int{}
	for _, line := range lines {
		client, granted, err := parseRule(line, hasCAs)
		if err != nil {
			errs = append(errs, file.Errorf(line.Number, "%w", err))
			continue
		}
		if granted < parsed[client] { // either a demotion or a redundant rule
			errs = append(errs, file.Errorf(line.Number, "this client gets the read role here, but the write role on line %d; remove one of the lines", lineOf[client]))
		}
		parsed[client], lineOf[client] = granted, line.Number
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
	if token, ok := hashToken(line.Comment); ok && len(words) == 2 && strings.EqualFold(words[1], "token") {
		words = append(words, token)
	}
	if len(words) != 3 {
		return subject{}, roleNone, fmt.Errorf("want ROLE token TOKEN or ROLE cert NAME, got %d words; a token has no spaces, and a comment starts with #", len(words))
	}
	granted, kind, value := roles[strings.ToLower(words[0])], strings.ToLower(words[1]), unquote(words[2])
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

// hashToken returns the token in text that looks like a comment. Generated tokens can start with #,
// so where a token is expected, one such word is a token. A real comment may follow it.
func hashToken(text string) (token string, ok bool) {
	words := strings.Fields(text)
	if len(words) == 0 || strings.Trim(words[0], "#") == "" || len(words) > 1 && words[1][0] != '#' {
		return "", false
	}
	return words[0], true
}
