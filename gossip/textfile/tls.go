package textfile

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
)

// Certificates returns the certificates in a PEM file, in order. A file without any is an error. Keys,
// parameters, and certificate requests may be in the same file.
func (f File) Certificates() ([]*x509.Certificate, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	var certs []*x509.Certificate
	for _, b := range blocks {
		switch {
		case b.Type == "CERTIFICATE":
			cert, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				return nil, f.Errorf(b.Line, "%w", err)
			}
			certs = append(certs, cert)
		case b.Type == "X509 CRL":
			// Ignoring the list would admit the certificates that it revokes.
			if list, err := x509.ParseRevocationList(b.Bytes); err != nil || len(list.RevokedCertificateEntries) > 0 {
				return nil, f.Errorf(b.Line, "certificate revocation lists are not supported; remove the list, and replace the CA to revoke a certificate")
			}
		case !strings.HasSuffix(b.Type, " KEY") && !strings.HasSuffix(b.Type, " PARAMETERS") && !strings.HasSuffix(b.Type, " REQUEST"):
			return nil, f.Errorf(b.Line, "found PEM block %q, want \"CERTIFICATE\"; convert it with openssl x509 or openssl pkcs7 -print_certs", b.Type)
		}
	}
	if len(certs) == 0 {
		return nil, f.missing("certificate")
	}
	return certs, nil
}

// CertPool returns a pool of the file's [File.Certificates]. The pool is never empty.
func (f File) CertPool() (*x509.CertPool, error) {
	certs, err := f.Certificates()
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool, nil
}

// KeyPair returns the certificate chain in cert together with its private key from key. Both may be
// the same file. The chain may be in reverse order.
func KeyPair(cert, key File) (tls.Certificate, error) {
	chain, err := cert.Certificates()
	if err != nil {
		return tls.Certificate{}, err
	}
	keys, err := key.privateKeys()
	if err != nil {
		return tls.Certificate{}, err
	}
	for i, leaf := range chain {
		if i > 0 && leaf.IsCA { // the key of a CA in the chain is the wrong key
			continue
		}
		at := slices.IndexFunc(keys, func(k crypto.Signer) bool {
			public, ok := k.Public().(interface{ Equal(crypto.PublicKey) bool })
			return ok && public.Equal(leaf.PublicKey)
		})
		if at < 0 {
			continue
		}
		slices.Reverse(chain[:i+1])
		pair := tls.Certificate{PrivateKey: keys[at], Leaf: leaf}
		for _, c := range chain {
			pair.Certificate = append(pair.Certificate, c.Raw)
		}
		return pair, nil
	}
	return tls.Certificate{}, key.Errorf(0, "the private key does not match the first certificate in %s", cert.Name)
}

// privateKeys returns the private keys in a PEM file. A file without any is an error.
func (f File) privateKeys() ([]crypto.Signer, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	var keys []crypto.Signer
	for _, b := range blocks {
		switch {
		case !strings.HasSuffix(b.Type, "PRIVATE KEY"):
			continue
		case b.encrypted:
			return nil, f.passwordError(b)
		case b.Type == "OPENSSH PRIVATE KEY":
			return nil, f.Errorf(b.Line, "the key is in OpenSSH format, want PKCS #8, PKCS #1, or SEC 1")
		}
		key, ok := parsePrivateKey(b.Bytes).(crypto.Signer)
		if !ok {
			return nil, f.Errorf(b.Line, "the private key is damaged, or is not an RSA, ECDSA, or Ed25519 key")
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, f.missing("private key")
	}
	return keys, nil
}

// parsePrivateKey returns a key, or nil. Like crypto/tls, it tries each format whatever the label says.
func parsePrivateKey(der []byte) any {
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key
	}
	return nil
}

func (f File) missing(what string) error {
	if len(f.Data) == 0 {
		return f.Errorf(0, "the file is empty: it has no %s in PEM format", what)
	}
	return f.Errorf(0, "the file has no %s in PEM format", what)
}
