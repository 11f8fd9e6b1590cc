package baton

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	_ "crypto/sha512" // for ES384 and ES512
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strconv"
	"strings"
	"time"
)

var base64URL = base64.RawURLEncoding

// Key signs tokens.
type Key struct {
	alg, kid string
	sign     func(text []byte) ([]byte, error)
}

func mac(secret string, text []byte) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write(text)
	return h.Sum(nil)
}

// SecretKey creates a key from the content of the relays' secret-file.
func SecretKey(secret string) (*Key, error) {
	const least = 32
	if secret = readSecret(secret); len(secret) < least {
		return nil, errors.New("baton: expected a secret of at least 32 bytes")
	}
	if len(unquoted(secret)) >= least {
		secret = unquoted(secret)
	}
	return &Key{alg: "HS256", sign: func(text []byte) ([]byte, error) { return mac(secret, text), nil }}, nil
}

// ParseKeys parses a key file from "baton-token new-key", and returns its last
// key. That key must use ES256, ES384, ES512 or EdDSA.
func ParseKeys(file []byte) (*Key, error) {
	type webKey struct{ Alg, Kid, D string }
	var set struct{ Keys []webKey }
	if err := json.Unmarshal(file, &set); err != nil || len(set.Keys) == 0 {
		return nil, errors.New("baton: expected a file of baton-token new-key")
	}
	jwk := set.Keys[len(set.Keys)-1]
	d, err := base64URL.DecodeString(jwk.D)
	switch {
	case err != nil:
	case jwk.Alg == "ES256" && len(d) == 32:
		return &Key{jwk.Alg, jwk.Kid, signerOf(elliptic.P256(), crypto.SHA256, d)}, nil
	case jwk.Alg == "ES384" && len(d) == 48:
		return &Key{jwk.Alg, jwk.Kid, signerOf(elliptic.P384(), crypto.SHA384, d)}, nil
	case jwk.Alg == "ES512" && len(d) == 66:
		return &Key{jwk.Alg, jwk.Kid, signerOf(elliptic.P521(), crypto.SHA512, d)}, nil
	case jwk.Alg == "EdDSA" && len(d) == ed25519.SeedSize:
		private := ed25519.NewKeyFromSeed(d)
		return &Key{jwk.Alg, jwk.Kid, func(text []byte) ([]byte, error) { return ed25519.Sign(private, text), nil }}, nil
	}
	return nil, fmt.Errorf("baton: key %q is no private key for ES256, ES384, ES512 or EdDSA", jwk.Kid)
}

func signerOf(curve elliptic.Curve, hash crypto.Hash, d []byte) func([]byte) ([]byte, error) {
	x, y := curve.ScalarBaseMult(d)
	private := &ecdsa.PrivateKey{PublicKey: ecdsa.PublicKey{Curve: curve, X: x, Y: y}, D: new(big.Int).SetBytes(d)}
	return func(text []byte) ([]byte, error) {
		h := hash.New()
		h.Write(text)
		r, s, err := ecdsa.Sign(rand.Reader, private, h.Sum(nil))
		if err != nil {
			return nil, err
		}
		return append(r.FillBytes(make([]byte, len(d))), s.FillBytes(make([]byte, len(d)))...), nil
	}
}

// Claims are a token's content. Only User is required.
type Claims struct {
	User, Namespace, Device string
	// Permissions default to all browser permissions.
	Permissions []string
	// TTL defaults to ten minutes.
	TTL time.Duration
	// More contains extra claims, such as iss and aud.
	More map[string]any
}

// SignToken creates a JSON Web Token for a browser or backend.
func (k *Key) SignToken(c Claims) (string, error) {
	if c.TTL == 0 {
		c.TTL = 10 * time.Minute
	}
	at := time.Now()
	claims := fields{"sub": c.User, "iat": at.Unix(), "exp": at.Add(c.TTL).Unix()}
	claims.with(fields{"ns": c.Namespace, "dev": c.Device})
	if c.Permissions != nil {
		claims["baton_scope"] = c.Permissions
	}
	for name, value := range c.More {
		claims[name] = value
	}
	head, _ := json.Marshal(fields{"alg": k.alg, "typ": "JWT"}.with(fields{"kid": k.kid}))
	body, err := json.Marshal(claims)
	if err != nil {
		return "", err
	}
	text := base64URL.EncodeToString(head) + "." + base64URL.EncodeToString(body)
	signature, err := k.sign([]byte(text))
	return text + "." + base64URL.EncodeToString(signature), err
}

// CheckWebhook reports whether a relay signed this request within the last five
// minutes. Pass the content of the relays' webhook-secret-file, the
// Baton-Signature header, and the raw request body.
func CheckWebhook(secret, header string, body []byte) bool {
	said, _ := url.ParseQuery(strings.ReplaceAll(header, ",", "&"))
	at, err := strconv.ParseInt(said.Get("t"), 10, 64)
	signedBy := func(secret string) bool {
		expected := fmt.Appendf(nil, "%x", mac(secret, append([]byte(said.Get("t")+"."), body...)))
		return secret != "" && hmac.Equal(expected, []byte(said.Get("v1")))
	}
	recent := err == nil && time.Since(time.Unix(at, 0)).Abs() < 5*time.Minute
	// The relays' file may have the quotes, too, or only the app's copy.
	secret = readSecret(secret)
	return recent && (signedBy(secret) || signedBy(unquoted(secret)))
}
