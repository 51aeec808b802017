package signing

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"
)

// LoadKey reads an Ed25519 private key for [Key] or [Vouched] from an unencrypted PKCS #8 PEM file,
// such as this command writes:
//
//	openssl genpkey -algorithm ed25519 -out amy.key
//
// An error names the file and the problem.
func LoadKey(path string) (ed25519.PrivateKey, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("signing: %w", err)
	}
	key, err := privateKey(b)
	if err != nil {
		return nil, fmt.Errorf("signing: %s: %w", path, err)
	}
	return key, nil
}

// What blocks in PEM form are called.
const (
	publicBlock  = "PUBLIC KEY"
	privateBlock = "PRIVATE KEY"
)

// privateKey returns the key of a file.
func privateKey(b []byte) (ed25519.PrivateKey, error) {
	block, _ := pem.Decode(b)
	switch {
	case block == nil:
		return nil, errors.New("no PEM-encoded private key found")
	case block.Type == "ENCRYPTED "+privateBlock:
		return nil, errors.New("the key is encrypted with a password; decrypt it with openssl pkey")
	case block.Type != privateBlock:
		return nil, fmt.Errorf("found PEM block %q, want %q", block.Type, privateBlock)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	private, ok := key.(ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("found a private key of type %T, want ed25519", key)
	}
	return private, nil
}

// publicKeys returns the keys of a file.
func publicKeys(b []byte) ([]ed25519.PublicKey, error) {
	var keys []ed25519.PublicKey
	for {
		block, rest := pem.Decode(b)
		if block == nil {
			break
		}
		if strings.HasSuffix(block.Type, privateBlock) {
			return nil, fmt.Errorf("found PEM block %q, which must stay on its own node, want %q; extract the public key with openssl pkey -pubout", block.Type, publicBlock)
		}
		if block.Type != publicBlock {
			return nil, fmt.Errorf("found PEM block %q, want %q", block.Type, publicBlock)
		}
		key, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil {
			return nil, err
		}
		public, ok := key.(ed25519.PublicKey)
		if !ok {
			return nil, fmt.Errorf("found a public key of type %T, want ed25519", key)
		}
		keys, b = append(keys, public), rest
	}
	if len(keys) == 0 {
		return nil, errors.New("no PEM-encoded public key found")
	}
	return keys, nil
}
