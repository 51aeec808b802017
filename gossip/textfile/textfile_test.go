package textfile_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/textfile"
)

func file(text string) textfile.File { return textfile.File{Name: "f", Data: []byte(text)} }

func toUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

func replace(old, with string) func(string) string {
	return func(s string) string { return strings.ReplaceAll(s, old, with) }
}

// forms are ways to save a text that change neither its meaning nor its line numbers.
var forms = map[string]func(string) string{
	"plain":           func(s string) string { return s },
	"BOM":             func(s string) string { return "\ufeff" + s },
	"BOM inside":      replace("\n", "\n\ufeff"),
	"CRLF":            replace("\n", "\r\n"),
	"CR":              replace("\n", "\r"),
	"indented":        func(s string) string { return "\t " + strings.ReplaceAll(s, "\n", " \n\t ") },
	"no-break spaces": replace("\n", "\u00a0\n\u00a0\u200b"),
	"no last newline": func(s string) string { return strings.TrimSuffix(s, "\n") },
	"UTF-16LE":        func(s string) string { return toUTF16(binary.LittleEndian, s) },
	"UTF-16BE":        func(s string) string { return toUTF16(binary.BigEndian, s) },
	"UTF-16LE BOM":    func(s string) string { return toUTF16(binary.LittleEndian, "\ufeff"+replace("\n", "\r\n")(s)) },
	"UTF-16BE BOM":    func(s string) string { return toUTF16(binary.BigEndian, "\ufeff"+s) },
}

func wantError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got error %v, want %q", name, err, want)
	}
}

func TestLines(t *testing.T) {
	const text = "# keys\n\nread token a#b\nwrite cert zoë # née\n  #\ufeffwrite token old\nlast\n"
	want := []textfile.Line{{Number: 3, Text: "read token a#b"}, {Number: 4, Text: "write cert zoë", Comment: "# née"}, {Number: 6, Text: "last"}}
	for name, form := range forms {
		if got, err := file(form(text)).Lines(); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, want)
		}
		if got, err := file(form("")).Lines(); err != nil || len(got) > 0 {
			t.Errorf("%s, empty: got %v, %v, want no lines", name, got, err)
		}
	}
	if got, err := file("# caf\xe9\na\xe9\n").Lines(); err != nil || len(got) != 1 || got[0].Text != "a\xe9" {
		t.Errorf("Latin-1: got %v, %v, want the bytes unchanged", got, err)
	}
	_, err := file("one\n" + toUTF16(binary.LittleEndian, "two\n")).Lines()
	wantError(t, "UTF-16 appended to UTF-8", err, "f: line 2: found a NUL byte")
	_, err = file(toUTF16(binary.LittleEndian, "two\n")[:7]).Lines()
	wantError(t, "half a character", err, "f: the UTF-16 text is truncated")
}

func TestRead(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	if _, err := textfile.Read(name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: got %v, want ErrNotExist", err)
	}
	if err := os.WriteFile(name, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	if f, err := textfile.Read(name); err != nil || f.Name != name || string(f.Data) != "text" {
		t.Errorf("got %v, %v, want the file", f, err)
	}
	if err := os.Truncate(name, 1<<30); err != nil {
		t.Fatal(err)
	}
	_, err := textfile.Read(name)
	wantError(t, "1 GiB", err, "the file has more than")
}

func encode(label string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}))
}

func TestPEM(t *testing.T) {
	first, second := bytes.Repeat([]byte("one"), 20), bytes.Repeat([]byte("second"), 10)
	a, b := encode("CERTIFICATE", first), encode("CERTIFICATE", second) // four lines each
	good := map[string]string{
		"text around":         "Bag Attributes\n-----\nCopy from -----BEGIN CERTIFICATE----- on.\n" + a + "subject=x\n" + b + "end\n\x00",
		"no newline between":  strings.TrimSpace(a) + b,
		"BOM between":         strings.TrimSpace(a) + "\ufeff" + b,
		"on one line":         replace("\n", " ")(a + b),
		"comments":            replace("\n", " # note\n\n# more\n")(a + b),
		"commented-out block": a + "# " + replace("\n", "\n# ")(a) + "\n// " + replace("\n", "\n// ")(a) + "\n" + b,
		"header":              strings.Replace(a, "\n", "\nComment: x\n\n", 1) + b,
		"UTF-8, then UTF-16":  a + forms["UTF-16LE BOM"](b),
		"UTF-16, then UTF-8":  forms["UTF-16BE BOM"](a) + b,
	}
	for name, form := range forms {
		good[name] = form(a + b)
	}
	for name, text := range good {
		got, err := file(text).PEM()
		if err != nil || len(got) != 2 || !bytes.Equal(got[0].Bytes, first) || !bytes.Equal(got[1].Bytes, second) {
			t.Errorf("%s: got %v, %v, want both blocks", name, got, err)
		} else if forms[name] != nil && got[1].Line != 5 {
			t.Errorf("%s: the second block is on line %d, want 5", name, got[1].Line)
		}
	}
	for name, tt := range map[string]struct{ text, want string }{
		"no END":          {a[:60] + "\n" + b, "f: line 1: the PEM block is truncated"},
		"no BEGIN":        {a + b[28:], "f: line 7: the PEM block that ends here"},
		"other END":       {a + replace("END CERTIFICATE", "END KEY")(b), "f: line 5: the PEM block is truncated"},
		"bad character":   {a + b[:40] + "!" + b[41:], "f: line 6: the PEM block that starts on line 5"},
		"lost character":  {a + b[:40] + b[41:], "f: line 5: the PEM block is damaged"},
		"no contents":     {encode("CERTIFICATE", nil), "f: line 1: the PEM block is damaged"},
		"long dashes":     {a + replace("-----", "——-")(b), "f: line 5: malformed"},
		"quoted in mail":  {a + "> " + replace("\n", "\n> ")(b), "f: line 5: malformed"},
		"JSON string":     {a + `"ca": "` + replace("\n", `\n`)(b), "f: line 5: malformed"},
		"PKCS8 password":  {a + encode("ENCRYPTED PRIVATE KEY", second), "f: line 5: the key is encrypted with a password"},
		"legacy password": {strings.Replace(encode("EC PRIVATE KEY", second), "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: x\n\n", 1), "password"},
		"DER":             {"\x30\x03\x02\x01\x00", "DER"},
	} {
		_, err := file(tt.text).PEM()
		wantError(t, name, err, tt.want)
		if err != nil && strings.Contains(err.Error(), b[28:36]) {
			t.Errorf("%s: the error quotes the contents: %v", name, err)
		}
	}
	for n := len("-----B"); n < len(b)-1; n++ {
		if got, err := file(a + b[:n]).PEM(); err == nil {
			t.Errorf("second block cut after %d bytes: got %d blocks, want an error", n, len(got))
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestKeyPairAndPool(t *testing.T) {
	caKey, leafKey := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign}
	caDER := must(x509.CreateCertificate(rand.Reader, template, template, caKey.Public(), caKey))
	issuer := must(x509.ParseCertificate(caDER))
	leafDER := must(x509.CreateCertificate(rand.Reader, &x509.Certificate{}, issuer, leafKey.Public(), caKey))
	ca, leaf := encode("CERTIFICATE", caDER), encode("CERTIFICATE", leafDER)
	key := encode("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(leafKey)))
	locked := encode("ENCRYPTED PRIVATE KEY", []byte("x"))
	crl := func(revoked ...x509.RevocationListEntry) string {
		list := &x509.RevocationList{Number: big.NewInt(1), RevokedCertificateEntries: revoked}
		return encode("X509 CRL", must(x509.CreateRevocationList(rand.Reader, list, issuer, caKey)))
	}

	for name, tt := range map[string]struct{ cert, key, want string }{
		"chain":                   {leaf + ca, key, ""},
		"reversed chain":          {ca + leaf, key, ""},
		"one file":                {key + leaf + ca, key + leaf + ca, ""},
		"SEC 1":                   {leaf + ca, encode("EC PARAMETERS", []byte("x")) + encode("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(leafKey))), ""},
		"unused encrypted key":    {leaf + ca + locked, key, ""},
		"empty revocation list":   {leaf + ca + crl(), key, ""},
		"revocation list":         {leaf + crl(x509.RevocationListEntry{SerialNumber: big.NewInt(2), RevocationTime: issuer.NotBefore.AddDate(2000, 0, 0)}), key, "not supported"},
		"key of the CA":           {leaf + ca, encode("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(caKey))), "does not match"},
		"empty certificate":       {"", key, "f: the file is empty"},
		"empty key":               {leaf, "", "f: the file is empty"},
		"swapped":                 {key, leaf, "no certificate"},
		"password":                {leaf, locked, "password"},
		"OpenSSH":                 {leaf, encode("OPENSSH PRIVATE KEY", []byte("x")), "OpenSSH"},
		"DER":                     {string(leafDER), key, "DER"},
		"damaged key":             {leaf, encode("PRIVATE KEY", []byte("x")), "f: line 1: the private key is damaged"},
		"damaged certificate":     {encode("CERTIFICATE", caDER[:99]) + leaf, key, "f: line 1: x509"},
		"unsupported certificate": {encode("TRUSTED CERTIFICATE", leafDER), key, "f: line 1: found PEM block"},
		"unused certificate":      {encode("TRUSTED CERTIFICATE", caDER) + leaf + ca, key, ""},
		"unused keys":             {leaf + ca, key + locked + encode("OPENSSH PRIVATE KEY", []byte("x")), ""},
	} {
		pair, err := textfile.KeyPair(file(tt.cert), file(tt.key))
		if tt.want != "" {
			wantError(t, name, err, tt.want)
		} else if err != nil || !slices.EqualFunc(pair.Certificate, [][]byte{leafDER, caDER}, bytes.Equal) || !leafKey.Equal(pair.PrivateKey) {
			t.Errorf("%s: got %d certificates, %v, want the leaf, the CA, and the key", name, len(pair.Certificate), err)
		}
	}

	want := x509.NewCertPool()
	want.AppendCertsFromPEM([]byte(ca + leaf))
	if got, err := file("\ufeff" + ca + "\ufeff" + leaf).CertPool(); err != nil || !got.Equal(want) {
		t.Errorf("bundle with byte order marks: got error %v or another pool, want both certificates", err)
	}
	unusable := encode("TRUSTED CERTIFICATE", caDER) + encode("CERTIFICATE", caDER[:99])
	if got, err := file(ca + unusable + leaf).CertPool(); err != nil || !got.Equal(want) {
		t.Errorf("bundle with unusable certificates: got error %v or another pool, want the other two", err)
	}
	_, err := file(unusable).CertPool()
	wantError(t, "only unusable certificates", err, "f: line 1: found PEM block")
	_, err = file("# none\n").CertPool()
	wantError(t, "empty pool", err, "no certificate")
}
