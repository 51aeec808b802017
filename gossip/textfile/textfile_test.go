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
	"fmt"
	"io"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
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
}

// Text whose encoding would have to be guessed is an error. The lines before it are intact.
func TestLinesThatAreNotText(t *testing.T) {
	little, big := forms["UTF-16LE BOM"], forms["UTF-16BE BOM"]
	for name, tt := range map[string]struct{ text, want string }{
		"UTF-8, then UTF-16":         {"one\n" + little("s3cret\n"), "found a NUL byte"},
		"UTF-16LE, then UTF-8":       {little("one\n") + "s3cret\r\n", "the file mixes UTF-16"},
		"UTF-16BE, then UTF-8":       {big("one\n") + "s3cret\r\n", "the file mixes UTF-16"},
		"UTF-8 of odd length":        {little("one\n") + "s3cret\n", "invalid UTF-16"},
		"UTF-8 after a comment":      {little("one\n# two") + "\r\ns3cret\r\n", "the file mixes UTF-16"},
		"UTF-16BE, then UTF-16LE":    {big("one\n") + little("s3cret\n"), "the file mixes UTF-16"},
		"half a character":           {little("one\ns3cret") + "x", "invalid UTF-16"},
		"half a surrogate pair":      {little("one\ns3cret") + "\x00\xd8\n\x00", "invalid UTF-16"},
		"second half of a pair only": {big("one\ns3cret") + "\xdc\x00\x00\n", "invalid UTF-16"},
	} {
		got, err := file(tt.text).Lines()
		wantError(t, name, err, "f: line 2: "+tt.want)
		if !slices.Equal(got, []textfile.Line{{Number: 1, Text: "one"}}) || strings.Contains(fmt.Sprint(err), "s3cret") {
			t.Errorf("%s: got %v, %v, want only the first line, and no contents in the error", name, got, err)
		}
	}

	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		_, err := file(toUTF16(order, "one\n")).Lines()
		wantError(t, order.String(), err, "UTF-16 without a byte order mark")
	}
}

// Every character survives, even U+FFFD, wherever a read ends.
func TestNewReader(t *testing.T) {
	want := strings.Repeat("aé😀\ufffd上\n", 1000)
	for _, input := range []string{
		want, "\ufeff" + want, toUTF16(binary.LittleEndian, "\ufeff"+want), toUTF16(binary.BigEndian, "\ufeff"+want),
	} {
		for _, r := range []io.Reader{strings.NewReader(input), iotest.OneByteReader(strings.NewReader(input))} {
			if got, err := io.ReadAll(textfile.NewReader(r)); err != nil || string(got) != want {
				t.Errorf("%.20q from a %T: got %.20q (%d bytes), %v, want %.20q (%d bytes)", input, r, got, len(got), err, want, len(want))
			}
		}
	}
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
		"text around":         "Bag Attributes\n-----\n-----Bundle-----\n" + a + "subject=日本\n" + b + "end\n",
		"comments":            replace("\n", " # note\n\n# more\n")(a + b),
		"commented-out block": a + "# " + replace("\n", "\n# ")(a) + "\n" + b,
		"header":              strings.Replace(a, "\n", "\nComment: x\n\n", 1) + b,
		"two UTF-16 files":    forms["UTF-16LE BOM"](a) + forms["UTF-16LE BOM"](b),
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

	const notOnOwnLine = "the PEM block is damaged or truncated, or its BEGIN or END is not on a line of its own"
	for name, tt := range map[string]struct{ text, want string }{
		"no END":             {a[:60] + "\n" + b, "f: line 1: the PEM block is damaged or truncated"},
		"no BEGIN":           {a + b[28:], "f: line 7: the PEM block is damaged"},
		"other END":          {a + replace("END CERTIFICATE", "END KEY")(b), "f: line 5: the PEM block is damaged"},
		"bad character":      {a + b[:40] + "!" + b[41:], "f: line 5: the PEM block is damaged"},
		"lost character":     {a + b[:40] + b[41:], "f: line 5: the PEM block is damaged"},
		"no contents":        {encode("CERTIFICATE", nil), "f: line 1: the PEM block is damaged"},
		"long dashes":        {a + replace("-----", "—–")(b), "f: line 5: the PEM block is damaged"},
		"quoted in mail":     {a + "> " + replace("\n", "\n> ")(b), "f: line 5: " + notOnOwnLine},
		"JSON string":        {a + `"ca": "` + replace("\n", `\n`)(b), "f: line 5: " + notOnOwnLine},
		"no newline between": {strings.TrimSpace(a) + b, "f: line 1: " + notOnOwnLine},
		"on one line":        {a + replace("\n", " ")(b), "f: line 5: " + notOnOwnLine},
		"UTF-8, then UTF-16": {a + forms["UTF-16LE BOM"](b), "f: line 5: found a NUL byte"},
		"UTF-8 amid UTF-16":  {forms["UTF-16LE BOM"](a) + b + strings.Repeat("\n", len(b)%2) + forms["UTF-16LE BOM"]("\n"+a), "f: line 5: the file mixes UTF-16"},
		"PKCS8 password":     {a + encode("ENCRYPTED PRIVATE KEY", second), "f: line 5: the key is encrypted with a password"},
		"legacy password":    {strings.Replace(encode("EC PRIVATE KEY", second), "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: x\n\n", 1), "password"},
		"DER":                {"\x30\x03\x02\x01\x00", "DER"},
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
	revoking := crl(x509.RevocationListEntry{SerialNumber: big.NewInt(2), RevocationTime: issuer.NotBefore.AddDate(2000, 0, 0)})

	for name, tt := range map[string]struct{ cert, key, want string }{
		"chain":                   {leaf + ca, key, ""},
		"reversed chain":          {ca + leaf, key, "must precede its issuers"},
		"one file":                {key + leaf + ca, key + leaf + ca, ""},
		"SEC 1":                   {leaf + ca, encode("EC PARAMETERS", []byte("x")) + encode("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(leafKey))), ""},
		"unused encrypted key":    {leaf + ca + locked, key, ""},
		"empty revocation list":   {leaf + ca + crl(), key, ""},
		"revocation list":         {leaf + revoking, key, "not supported"},
		"key of the CA":           {leaf + ca, encode("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(caKey))), "does not match"},
		"empty certificate":       {"", key, "f: the file is empty"},
		"empty key":               {leaf, "", "f: the file is empty"},
		"swapped":                 {key, leaf, "no certificate"},
		"password":                {leaf, locked, "password"},
		"OpenSSH":                 {leaf, encode("OPENSSH PRIVATE KEY", []byte("x")), "OpenSSH"},
		"DER":                     {string(leafDER), key, "DER"},
		"damaged key":             {leaf, encode("PRIVATE KEY", []byte("x")), "f: line 1: tls: failed to parse private key"},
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
	_, err = file(ca + revoking).CertPool()
	wantError(t, "bundle with a revocation list", err, "not supported")
	_, err = file("# none\n").CertPool()
	wantError(t, "empty pool", err, "no certificate")
}
