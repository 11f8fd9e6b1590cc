package baton

import (
	"encoding/binary"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

var blanksAtLineEnd = regexp.MustCompile("[ \t]+\n")

// readSecret returns the secret that a relay finds in a file with these bytes.
// Baton's util/text/text.h has the rules.
func readSecret(file string) string {
	text, ok := decodeText(file)
	if !ok || strings.IndexFunc(text, isControl) >= 0 {
		return strings.TrimRight(file, "\r\n")
	}
	text = strings.Map(plainRune, strings.ReplaceAll(text, "\r\n", "\n"))
	return strings.Trim(blanksAtLineEnd.ReplaceAllString(text, "\n"), " \t\n")
}

// unquoted removes a pair of quotes, as a shell would have.
func unquoted(secret string) string {
	if n := len(secret); n > 2 && strings.ContainsAny(secret[:1], `"'`) && strings.IndexByte(secret[1:], secret[0]) == n-2 {
		return secret[1 : n-1]
	}
	return secret
}

func isControl(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r' }

// plainRune returns -1 for the invisible marks of byte order, direction and word breaks.
func plainRune(r rune) rune {
	switch {
	case r == '\r', r == '\u2028', r == '\u2029':
		return '\n'
	case unicode.Is(unicode.Zs, r):
		return ' '
	case strings.ContainsRune("\ufeff\u00ad\u200b\u200e\u200f", r), r >= 0x202A && r <= 0x202E, r >= 0x2060 && r <= 0x2069:
		return -1
	}
	return r
}

// utf16Order returns nil for UTF-8. Without a mark, UTF-16 shows by its many
// zeros, which are all at even or all at odd positions.
func utf16Order(file string) binary.ByteOrder {
	var zeros [2]int
	for i := 0; i < len(file); i++ {
		if file[i] == 0 {
			zeros[i%2]++
		}
	}
	switch {
	case len(file)%2 != 0:
	case strings.HasPrefix(file, "\xfe\xff"):
		return binary.BigEndian
	case strings.HasPrefix(file, "\xff\xfe"), zeros[0] == 0 && zeros[1] > len(file)/4:
		return binary.LittleEndian
	case zeros[1] == 0 && zeros[0] > len(file)/4:
		return binary.BigEndian
	}
	return nil
}

func decodeText(file string) (text string, ok bool) {
	order := utf16Order(file)
	if order == nil {
		return file, utf8.ValidString(file)
	}
	var runes []rune
	for rest := []byte(file); len(rest) > 0; rest = rest[2:] {
		r := rune(order.Uint16(rest))
		if utf16.IsSurrogate(r) {
			if rest = rest[2:]; len(rest) == 0 {
				return "", false
			}
			if r = utf16.DecodeRune(r, rune(order.Uint16(rest))); r == unicode.ReplacementChar {
				return "", false
			}
		}
		runes = append(runes, r)
	}
	return string(runes), true
}
