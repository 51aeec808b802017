package textfile

import (
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
)

// Certificates returns the certificates in a PEM file, in order. A file without any is an error. Other
// blocks are ignored, including those of type TRUSTED CERTIFICATE. However, a damaged block is an error, and so
// is a revocation list that has entries.
func (f File) Certificates() ([]*x509.Certificate, error) { return f.certificates(false) }

// certificates implements Certificates. If skipInvalid is set, it also ignores the certificates that
// package x509 cannot parse.
func (f File) certificates(skipInvalid bool) ([]*x509.Certificate, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	var certs []*x509.Certificate
	var skipped error // why the first unusable block was ignored
	for _, b := range blocks {
		switch {
		case b.Type == "CERTIFICATE":
			cert, err := x509.ParseCertificate(b.Bytes)
			switch {
			case err == nil:
				certs = append(certs, cert)
			case skipInvalid:
				skipped = cmp.Or(skipped, f.Errorf(b.Line, "%w", err))
			default:
				return nil, f.Errorf(b.Line, "%w", err)
			}
		case b.Type == "X509 CRL":
			// Ignoring the list would admit the certificates that it revokes.
			if list, err := x509.ParseRevocationList(b.Bytes); err != nil || len(list.RevokedCertificateEntries) > 0 {
				return nil, f.Errorf(b.Line, "certificate revocation lists are not supported; remove the list, and replace the CA to revoke a certificate")
			}
		case !strings.HasSuffix(b.Type, " KEY") && !strings.HasSuffix(b.Type, " PARAMETERS") && !strings.HasSuffix(b.Type, " REQUEST"):
			err := f.Errorf(b.Line, "found PEM block %q, want \"CERTIFICATE\"; convert it with openssl x509 or openssl pkcs7 -print_certs", b.Type)
			skipped = cmp.Or(skipped, err)
		}
	}
	if len(certs) == 0 {
		return nil, cmp.Or(skipped, f.missing("certificate"))
	}
	return certs, nil
}

// CertPool returns a pool of the file's [File.Certificates]. The pool is never empty. As
// [x509.CertPool.AppendCertsFromPEM] does, it leaves out the certificates that Go cannot parse.
func (f File) CertPool() (*x509.CertPool, error) {
	certs, err := f.certificates(true)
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

// privateKeys returns the private keys in a PEM file. A file without any is an error, and so is one whose
// first key is unusable.
func (f File) privateKeys() ([]crypto.Signer, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	var keys []crypto.Signer
	for _, b := range blocks {
		if !strings.HasSuffix(b.Type, "PRIVATE KEY") {
			continue
		}
		key, err := f.privateKey(b)
		switch {
		case err == nil:
			keys = append(keys, key)
		case len(keys) == 0:
			return nil, err
		}
	}
	if len(keys) == 0 {
		return nil, f.missing("private key")
	}
	return keys, nil
}

// privateKey returns the private key in a block.
func (f File) privateKey(b Block) (crypto.Signer, error) {
	switch {
	case b.encrypted:
		return nil, f.passwordError(b)
	case b.Type == "OPENSSH PRIVATE KEY":
		return nil, f.Errorf(b.Line, "the key is in OpenSSH format, want PKCS #8, PKCS #1, or SEC 1")
	}
	key, ok := parsePrivateKey(b.Bytes).(crypto.Signer)
	if !ok {
		return nil, f.Errorf(b.Line, "the private key is damaged, or is not an RSA, ECDSA, or Ed25519 key")
	}
	return key, nil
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
