package textfile

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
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

// KeyPair returns the certificate chain in cert together with the first private key in key. Both
// may be the same file. The chain begins with the certificate for that key.
func KeyPair(cert, key File) (tls.Certificate, error) {
	chain, err := cert.Certificates()
	if err != nil {
		return tls.Certificate{}, err
	}
	var chainPEM []byte
	for _, c := range chain {
		chainPEM = append(chainPEM, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}

	block, err := key.privateKey()
	if err != nil {
		return tls.Certificate{}, err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})

	pair, err := tls.X509KeyPair(chainPEM, keyPEM)
	if err != nil {
		return tls.Certificate{}, key.Errorf(block.Line, "%w; want the key of the first certificate in %s, which must precede its issuers", err, cert.Name)
	}
	return pair, nil
}

// privateKey returns the first private key in a PEM file.
func (f File) privateKey() (Block, error) {
	blocks, err := f.blocks()
	if err != nil {
		return Block{}, err
	}
	for _, b := range blocks {
		switch {
		case b.encrypted:
			return Block{}, f.passwordError(b)
		case b.Type == "OPENSSH PRIVATE KEY":
			return Block{}, f.Errorf(b.Line, "the key is in OpenSSH format, want PKCS #8, PKCS #1, or SEC 1")
		case strings.HasSuffix(b.Type, "PRIVATE KEY"):
			return b, nil
		}
	}
	return Block{}, f.missing("private key")
}

func (f File) missing(what string) error {
	if len(f.Data) == 0 {
		return f.Errorf(0, "the file is empty: it has no %s in PEM format", what)
	}
	return f.Errorf(0, "the file has no %s in PEM format", what)
}
