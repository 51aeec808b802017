package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	plain      = "plain"  // in the place of a key: no encryption
	maxKeyFile = 64 << 10 // bytes; a device may have no end
)

// parseSecrets reads keys that encrypt gossip. Errors do not show them, nor a part.
func parseSecrets(texts []string) ([][]byte, error) {
	var keys [][]byte
	for i, text := range texts {
		key, err := parseSecret(strings.TrimSpace(text))
		if err != nil && len(texts) > 1 {
			err = fmt.Errorf("key %d: %w", i+1, err)
		}
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func parseSecret(text string) ([]byte, error) {
	if text == plain {
		return nil, nil
	}
	key, err := hex.DecodeString(text)
	switch n := len(key); {
	case err != nil:
		return nil, errors.New("not hexadecimal")
	case n != 16 && n != 24 && n != 32:
		return nil, fmt.Errorf("%d bytes, want 16, 24 or 32", n)
	}
	return key, nil
}

// readSecrets reads the keys in a file, which are separated by white space or commas.
func readSecrets(name string) ([][]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxKeyFile {
		return nil, fmt.Errorf("%s: the file has more than %d bytes", name, maxKeyFile)
	}
	texts := strings.Fields(strings.ReplaceAll(string(text), ",", " "))
	if len(texts) == 0 { // no reason to stop encrypting
		return nil, fmt.Errorf("%s: the file has no key; to disable encryption, write %q", name, plain)
	}
	keys, err := parseSecrets(texts)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return keys, nil
}

// keyFile is a file with keys, which is read again at each SIGHUP. Nil is none.
type keyFile struct {
	name    string
	hangups chan os.Signal
}

// openKeyFile returns a key file and the keys in it.
func openKeyFile(name string) (*keyFile, [][]byte, error) {
	f := &keyFile{name, make(chan os.Signal, 1)}
	signal.Notify(f.hangups, syscall.SIGHUP) // first: it may change at once
	keys, err := readSecrets(name)
	if err != nil {
		signal.Stop(f.hangups)
		return nil, nil, fmt.Errorf("-key-file: %w", err)
	}
	return f, keys, nil
}

// follow gives a node the keys in the file whenever that was changed, until ctx is done. If
// something is wrong with them the old ones stay.
func (f *keyFile) follow(ctx context.Context, node *gossip.Node, log *slog.Logger) {
	if f == nil {
		return
	}
	defer signal.Stop(f.hangups)
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.hangups:
		}
		keys, err := readSecrets(f.name)
		if err == nil {
			err = node.SetKeys(keys...)
		}
		if err != nil {
			log.Error("cannot reload the key file; keeping the previous keys", "err", err)
			continue
		}
		log.Info("reloaded the key file", "keys", len(keys), "encrypts", len(keys[0]) > 0)
	}
}
