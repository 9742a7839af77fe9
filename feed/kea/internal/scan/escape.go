package scan

import "bytes"

// AppendUnescaped appends text with the escapes of Kea's CSV files decoded: &#x and two hex digits, without a semicolon, are one octet. It makes
// one pass, so &#x26#x2c gives the text &#x2c. As in Kea, any other & is kept, because kea-admin lease-dump escapes only commas.
func AppendUnescaped(dst, text []byte) []byte {
	for {
		i := bytes.IndexByte(text, '&')
		if i < 0 {
			return append(dst, text...)
		}
		dst, text = append(dst, text[:i]...), text[i:]
		if len(text) >= 5 && text[1] == '#' && text[2] == 'x' && hexDigit[text[3]]|hexDigit[text[4]] <= 15 {
			dst, text = append(dst, hexDigit[text[3]]<<4|hexDigit[text[4]]), text[5:]
		} else {
			dst, text = append(dst, '&'), text[1:]
		}
	}
}

// AppendEscaped is the inverse of AppendUnescaped. It escapes the comma, which separates columns, and the ampersand, which begins an escape sequence.
func AppendEscaped(dst, text []byte) []byte {
	for _, c := range text {
		switch c {
		case ',':
			dst = append(dst, "&#x2c"...)
		case '&':
			dst = append(dst, "&#x26"...)
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// hexDigit maps each hex digit to its value, and every other octet to 255.
var hexDigit = func() (t [256]byte) {
	for i := range t {
		t[i] = 255
	}
	for i := range byte(10) {
		t['0'+i] = i
	}
	for i := range byte(6) {
		t['a'+i], t['A'+i] = 10+i, 10+i
	}
	return t
}()
