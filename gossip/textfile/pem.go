package textfile

import (
	"encoding/asn1"
	"encoding/base64"
	"regexp"
	"strings"
)

// A Block is a decoded PEM block.
type Block struct {
	// Line is the number of the BEGIN line.
	Line int
	// Type is the label in the BEGIN line, such as "CERTIFICATE".
	Type string
	// Bytes is the decoded contents.
	Bytes []byte

	encrypted bool
}

// PEM returns the PEM blocks of the file, if any. It ignores text between blocks, and accepts blocks
// that are indented or have no line break between them. Unlike package encoding/pem, it never skips a
// block: one that is damaged, truncated, or protected by a password is an error. So is a DER file.
// If a block is protected by a password, PEM returns the blocks that precede it along with the error.
func (f File) PEM() ([]Block, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	for i, b := range blocks {
		if b.encrypted {
			return blocks[:i], f.passwordError(b)
		}
	}
	return blocks, nil
}

func (f File) passwordError(b Block) error {
	return f.Errorf(b.Line, "the key is encrypted with a password; decrypt it with openssl pkey")
}

const (
	dashes = "-----"
	begin  = dashes + "BEGIN"
	end    = dashes + "END"
)

var (
	// toASCII decodes the ASCII characters of UTF-16 text. PEM needs no others, so this also reads a
	// bundle that was concatenated from files in different encodings.
	toASCII = strings.NewReplacer("\x00", "", "\xff\xfe", "", "\xfe\xff", "")

	beginLine = regexp.MustCompile(`^` + begin + ` ([\w .#]{1,50})` + dashes)

	// misplaced matches the remains of a block in the text between blocks: a BEGIN or END line that
	// is quoted or has the wrong dashes, or a block on one line after other text. Lines that start
	// with // or ; are taken as comments.
	misplaced = regexp.MustCompile(`^[^\w/;]*\p{Pd} ?(BEGIN|END) [A-Z0-9 ]*(CERTIFICATE|KEY)\W*$|^[^/;].*` + begin + ` .*[\w+/]{40}.*` + end)
)

// blocks returns all PEM blocks, including encrypted ones.
func (f File) blocks() ([]Block, error) {
	var blocks []Block
	lines := split(toASCII.Replace(string(f.Data)))
	for len(lines) > 0 {
		switch l := lines[0]; {
		case beginLine.MatchString(l.Text):
			b, rest, err := f.block(lines)
			if err != nil {
				return nil, err
			}
			blocks, lines = append(blocks, b), rest
		case strings.HasPrefix(l.Text, end+" "):
			return nil, f.Errorf(l.Number, "the PEM block that ends here has no valid BEGIN line")
		case strings.HasPrefix(l.Text, begin), len(l.Text) > len(dashes) && strings.HasPrefix(begin, l.Text), misplaced.MatchString(l.Text):
			return nil, f.Errorf(l.Number, "malformed or truncated PEM boundary; want a line such as -----BEGIN CERTIFICATE-----")
		default:
			lines = lines[1:]
		}
	}
	if len(blocks) == 0 && isDER(f.Data) {
		return nil, f.Errorf(0, "the file is binary (DER or PKCS #12), want PEM; convert it with openssl x509, pkey, or pkcs12")
	}
	return blocks, nil
}

// block decodes the block that starts at lines[0], and returns the text after it. It modifies lines.
func (f File) block(lines []Line) (b Block, rest []Line, err error) {
	match := beginLine.FindStringSubmatch(lines[0].Text)
	b = Block{Line: lines[0].Number, Type: match[1], encrypted: strings.HasPrefix(match[1], "ENCRYPTED ")}
	lines[0].Text = lines[0].Text[len(match[0]):]
	var body strings.Builder
	for i, l := range lines {
		if body.Len() == 0 && strings.Contains(l.Text, ":") { // a header, as in RFC 1421
			b.encrypted = b.encrypted || strings.Contains(l.Text, "ENCRYPTED")
			continue
		}
		data, boundary, found := strings.Cut(l.Text, dashes)
		data = strings.Join(strings.Fields(data), "")
		if strings.Trim(data, base64Alphabet) != "" {
			return b, nil, f.Errorf(l.Number, "the PEM block that starts on line %d has a character that is not base64", b.Line)
		}
		body.WriteString(data)
		if !found {
			continue
		}
		after, ok := strings.CutPrefix(dashes+boundary, end+" "+b.Type+dashes)
		if !ok {
			break
		}
		b.Bytes, err = base64.StdEncoding.DecodeString(body.String())
		if err != nil || len(b.Bytes) == 0 {
			return b, nil, f.Errorf(b.Line, "the PEM block is damaged: its base64 text is incomplete")
		}
		lines[i].Text = strings.TrimSpace(after)
		return b, lines[i:], nil
	}
	return b, nil, f.Errorf(b.Line, "the PEM block is truncated: it has no matching END line")
}

const base64Alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/="

// isDER reports whether data consists of ASN.1 sequences.
func isDER(data []byte) bool {
	for {
		var v asn1.RawValue
		rest, err := asn1.Unmarshal(data, &v)
		if err != nil || v.Tag != asn1.TagSequence || !v.IsCompound {
			return false
		}
		data = rest
		if len(data) == 0 {
			return true
		}
	}
}
