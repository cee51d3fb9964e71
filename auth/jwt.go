package auth

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"
)

const (
	minSecret  = 32       // bytes: HS256 with less is weaker than its hash
	minRSABits = 2048     // of a public key
	maxToken   = 16 << 10 // bytes
)

// JWTOptions configures a [JWT]. Exactly one of Secret, PublicKey, JWKSURL, JWKSFile and Discover
// says where the keys are; [Any] joins several.
type JWTOptions struct {
	// Secret verifies HS256, HS384 and HS512. It holds at least 32 bytes.
	Secret []byte
	// PreviousSecrets are accepted besides Secret during a rotation.
	PreviousSecrets [][]byte
	// PublicKey verifies RS256 to RS512 and PS256 to PS512 with an *rsa.PublicKey of at least 2048
	// bits, ES256, ES384 or ES512 with an *ecdsa.PublicKey, or EdDSA with an ed25519.PublicKey.
	PublicKey crypto.PublicKey
	// JWKSURL and JWKSFile locate a JSON Web Key Set, or a JSON object of PEM certificates by key
	// ID. Keys of other types than PublicKey accepts are ignored.
	JWKSURL  string
	JWKSFile string
	// Discover finds the key set through the OpenID Connect discovery document of Issuer.
	Discover bool
	// OnFetchError, if not nil, is called for each failed fetch of [JWT.Run].
	OnFetchError func(error)
	// OnKeysWithdrawn, if not nil, is called after each fetch that removes a key from the set.
	// [JWT.Trusts] then tells which tokens are affected. Calls may be concurrent.
	OnKeysWithdrawn func()

	// Issuer is the required "iss". Empty accepts any.
	Issuer string
	// Audience holds the accepted values of "aud", of which a token must have one. Empty accepts
	// any.
	Audience []string
	// AllowNoExpiry accepts tokens without "exp". False denies them.
	AllowNoExpiry bool
	// Leeway is how far clocks may differ when "exp" and "nbf" are checked. The identity is valid
	// for this much longer. Zero means none.
	Leeway time.Duration
	// Require, if not nil, is called for each token that is otherwise valid, perhaps concurrently.
	// An error denies the token, unless it is [ErrUnavailable]. Its text becomes part of Verify's
	// error, so it should not quote claims.
	Require func(Identity) error

	// Client fetches JWKSURL. Nil means [http.DefaultClient].
	Client *http.Client
	// FetchTimeout bounds one fetch. Zero means 5 s.
	FetchTimeout time.Duration
	// RefreshInterval is the age at which the key set is fetched again. Zero means 15 min.
	RefreshInterval time.Duration
	// MinRefresh is the least time between two fetches. Until a fetch is allowed, a token with an
	// unknown key gets [ErrUnavailable], because the key may be new. Zero means 5 s.
	MinRefresh time.Duration
	// MaxStale is the age at which a key set that cannot be fetched again is no longer trusted.
	// Zero means 24 h.
	MaxStale time.Duration
}

// JWT verifies JSON Web Tokens. The accepted methods follow from the kind of the key, never from
// the token; "none" is never among them.
type JWT struct {
	parser    *jwt.Parser
	validator *jwt.Validator
	leeway    time.Duration
	expected  *expectations
	require   *func(Identity) error // may be nil; a pointer keeps JWT comparable
	key       any                   // secrets or a public key; nil if keys is used
	keys      *keySet               // nil if key is used
}

// NewJWT returns a verifier, or an error if the options contradict each other or the key is too
// weak. It fetches nothing.
func NewJWT(o JWTOptions) (*JWT, error) {
	j := &JWT{leeway: o.Leeway}
	if o.Require != nil {
		j.require = &o.Require
	}
	registerEd25519()
	sources := 0
	var methods []string
	if o.Secret != nil {
		sources++
		var secrets jwt.VerificationKeySet
		for _, secret := range append([][]byte{o.Secret}, o.PreviousSecrets...) {
			if len(secret) < minSecret {
				return nil, fmt.Errorf("auth: the JWT secret has %d bytes, want at least %d", len(secret), minSecret)
			}
			secrets.Keys = append(secrets.Keys, slices.Clone(secret))
		}
		j.key, methods = secrets, []string{"HS256", "HS384", "HS512"}
	} else if len(o.PreviousSecrets) > 0 {
		return nil, errors.New("auth: previous secrets need a current secret")
	}
	if o.PublicKey != nil {
		sources++
		supported, err := methodsOf(o.PublicKey)
		if err != nil {
			return nil, err
		}
		j.key, methods = o.PublicKey, supported
	}
	if o.JWKSURL != "" || o.JWKSFile != "" || o.Discover {
		sources++
		if o.JWKSURL != "" && o.JWKSFile != "" || o.Discover && o.JWKSURL+o.JWKSFile != "" {
			sources++
		}
		var err error
		if j.keys, err = newKeySet(o); err != nil {
			return nil, err
		}
		methods = append(rsaMethods(), "ES256", "ES384", "ES512", "EdDSA")
	}
	if sources != 1 {
		return nil, errors.New("auth: a JWT verifier needs exactly one of Secret, PublicKey, JWKSURL, JWKSFile and Discover")
	}
	if o.Leeway < 0 {
		return nil, errors.New("auth: the leeway is negative")
	}

	rules := []jwt.ParserOption{jwt.WithValidMethods(methods), jwt.WithStrictDecoding(), jwt.WithJSONNumber(), jwt.WithLeeway(o.Leeway)}
	if o.Issuer != "" {
		rules = append(rules, jwt.WithIssuer(o.Issuer))
	}
	if len(o.Audience) > 0 {
		rules = append(rules, jwt.WithAudience(o.Audience...))
	}
	if !o.AllowNoExpiry {
		rules = append(rules, jwt.WithExpirationRequired())
	}
	j.expected = &expectations{methods, o.Issuer, slices.Clone(o.Audience), !o.AllowNoExpiry}
	j.parser, j.validator = jwt.NewParser(rules...), jwt.NewValidator(rules...)
	return j, nil
}

// registerEd25519 makes the parser accept Ed25519, the fully specified name of EdDSA.
var registerEd25519 = sync.OnceFunc(func() {
	if jwt.GetSigningMethod("Ed25519") == nil {
		jwt.RegisterSigningMethod("Ed25519", func() jwt.SigningMethod { return jwt.SigningMethodEdDSA })
	}
})

func rsaMethods() []string { return []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"} }

// methodsOf returns the algorithms that a public key verifies.
func methodsOf(key crypto.PublicKey) ([]string, error) {
	switch k := key.(type) {
	case *rsa.PublicKey:
		if k.N == nil || k.N.BitLen() < minRSABits {
			return nil, fmt.Errorf("auth: an RSA key needs at least %d bits", minRSABits)
		}
		return rsaMethods(), nil
	case *ecdsa.PublicKey:
		switch k.Curve {
		case elliptic.P256():
			return []string{"ES256"}, nil
		case elliptic.P384():
			return []string{"ES384"}, nil
		case elliptic.P521():
			return []string{"ES512"}, nil
		}
		return nil, errors.New("auth: an ECDSA key must be on P-256, P-384 or P-521")
	case ed25519.PublicKey:
		if len(k) != ed25519.PublicKeySize {
			return nil, errors.New("auth: bad length of an Ed25519 key")
		}
		return []string{"EdDSA"}, nil
	}
	return nil, fmt.Errorf("auth: no method for a key of type %T", key)
}

// Run keeps a key set from a URL or a file fresh until ctx ends, and returns nil. With other keys
// it only waits. It is optional: without it, the next token that is verified fetches an old key set
// again.
func (j *JWT) Run(ctx context.Context) error {
	if j.keys != nil {
		j.keys.run(ctx)
	}
	<-ctx.Done()
	return nil
}

// Load reads the key set once and returns an error if it cannot be used. It is for programs that
// should not start then. It is optional, because Verify reads the set when needed.
func (j *JWT) Load(ctx context.Context) error {
	if j.keys == nil {
		return nil
	}
	keys, err := j.keys.load(ctx)
	if err != nil && ctx.Err() != nil {
		return err // The caller gave up, which says nothing about the provider.
	}
	j.keys.mu.Lock()
	withdrawn := j.keys.recordLocked(keys, err)
	j.keys.mu.Unlock()
	if withdrawn {
		j.keys.onWithdrawn()
	}
	return err
}

// Loaded reports whether the verifier has ever had keys.
func (j *JWT) Loaded() bool {
	if j.keys == nil {
		return true
	}
	j.keys.mu.Lock()
	defer j.keys.mu.Unlock()
	return j.keys.keys != nil
}

// Verify implements [Verifier].
func (j *JWT) Verify(ctx context.Context, token string) (Identity, error) {
	id, _, err := j.verify(token, func(t *jwt.Token) (any, error) { return j.keyOf(ctx, t) })
	return id, err
}

func (j *JWT) verify(token string, keyOf jwt.Keyfunc) (Identity, *jwt.Token, error) {
	if token == "" {
		return Identity{}, nil, deny("no token")
	}
	if len(token) > maxToken {
		return Identity{}, nil, deny("too long")
	}
	if strings.ContainsAny(token, "\r\n") { // base64 would skip them
		return Identity{}, nil, deny("malformed")
	}
	claims := jwt.MapClaims{}
	parsed, err := j.parser.ParseWithClaims(token, claims, keyOf)
	if err != nil {
		return Identity{}, nil, j.expected.explain(parsed, err)
	}
	id := Identity{Claims: claims}
	if exp, err := claims.GetExpirationTime(); err == nil && exp != nil {
		id.ExpiresAt = exp.Add(j.leeway)
	}
	if typed(claims) != nil {
		return Identity{}, nil, deny("malformed")
	}
	if sub, has := claims["sub"]; has {
		switch sub.(type) {
		case string, int64:
			id.Subject = fmt.Sprint(sub)
		default:
			return Identity{}, nil, deny("bad claims: sub is neither a string nor an integer")
		}
	}
	if err := j.checkRequire(id); err != nil {
		return Identity{}, nil, err
	}
	return id, parsed, nil
}

func (j *JWT) checkRequire(id Identity) error {
	if j.require == nil {
		return nil
	}
	err := (*j.require)(id)
	if err == nil || errors.Is(err, ErrDenied) || errors.Is(err, ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrDenied, err)
}

// keyOf returns the key for a token whose method is valid. It first denies what can be denied
// without a key, so that such tokens cause no fetch.
func (j *JWT) keyOf(ctx context.Context, t *jwt.Token) (any, error) {
	if _, has := t.Header["crit"]; has {
		return nil, errCritical
	}
	if err := j.validator.Validate(t.Claims); err != nil {
		return nil, err
	}
	if j.keys == nil {
		return j.key, nil
	}
	t.Header["alg"] = t.Method.Alg() // Ed25519 is EdDSA
	return j.keys.keyOf(ctx, t)
}

var errCritical = errors.New("critical header")

// verdict replaces an error of the parser, which may quote the token, by one that does not quote
// it.
func verdict(err error) error {
	var unavailable *unavailableError
	if errors.As(err, &unavailable) {
		return unavailable
	}
	for _, v := range []struct {
		is  error
		why string
	}{
		{jwt.ErrTokenExpired, "expired"},
		{jwt.ErrTokenNotValidYet, "not valid yet"},
		{jwt.ErrTokenInvalidIssuer, "wrong issuer"},
		{jwt.ErrTokenInvalidAudience, "wrong audience"},
		{jwt.ErrTokenRequiredClaimMissing, "a required claim is missing"},
		{jwt.ErrTokenInvalidClaims, "bad claims"},
		{jwt.ErrInvalidType, "bad claims"},
		{errCritical, "unknown critical header"},
		{jwkset.ErrKeyNotFound, "unknown key"},
		{jwt.ErrTokenMalformed, "malformed"},
		{jwt.ErrTokenSignatureInvalid, "wrong method or signature"},
	} {
		if errors.Is(err, v.is) {
			return deny(v.why)
		}
	}
	return deny("unverifiable")
}

// Sign makes an HS256 token for id, valid until id.ExpiresAt, or without expiry if that is zero.
// Claims such as "iss" and "aud" are taken from id.Claims. It serves development and tests: a
// server that issues tokens needs more than this.
func Sign(secret []byte, id Identity) (string, error) {
	if len(secret) < minSecret {
		return "", fmt.Errorf("auth: the JWT secret has %d bytes, want at least %d", len(secret), minSecret)
	}
	claims := jwt.MapClaims{"iat": time.Now().Unix()}
	maps.Copy(claims, id.Claims)
	if id.Subject != "" {
		claims["sub"] = id.Subject
	}
	if !id.ExpiresAt.IsZero() {
		claims["exp"] = id.ExpiresAt.Unix()
	}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(secret)
	if err != nil {
		return "", fmt.Errorf("auth: sign: %w", err)
	}
	return token, nil
}
