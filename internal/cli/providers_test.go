package cli

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var providerRSA = sync.OnceValue(func() *rsa.PrivateKey { return orPanic(rsa.GenerateKey(rand.Reader, 2048)) })

// provider is a local identity provider. Its key has a certificate with a hex thumbprint.
type provider struct {
	url, issuer string
	key         crypto.Signer
	alg         string
	down, empty atomic.Bool
}

func newProvider(t *testing.T, path, alg string) *provider {
	t.Helper()
	p := &provider{key: providerRSA(), alg: alg}
	if curve := map[string]elliptic.Curve{"ES256": elliptic.P256(), "ES384": elliptic.P384(), "ES512": elliptic.P521()}[alg]; curve != nil {
		p.key = orPanic(ecdsa.GenerateKey(curve, rand.Reader))
	} else if strings.HasPrefix(alg, "Ed") {
		p.key = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der := orPanic(x509.CreateCertificate(rand.Reader, template, template, p.key.Public(), p.key))
	key := orPanic(jwkset.NewJWKFromKey(p.key.Public(), jwkset.JWKOptions{})).Marshal()
	key.KID, key.ALG, key.X5C = "k", jwkset.ALG(alg), []string{base64.StdEncoding.EncodeToString(der)}
	key.X5T = base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%X", sha1.Sum(der)))
	known := strings.TrimSuffix(path, "/") + "/.well-known/"
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := map[string]any{
			known + "openid-configuration": map[string]string{"issuer": "http://" + r.Host + path, "jwks_uri": "http://" + r.Host + known + "jwks.json"},
			known + "jwks.json":            map[string]any{"keys": []any{key}},
			"/certificates":                map[string]string{"k": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))},
		}[r.URL.Path]
		if p.empty.Load() && r.URL.Path == known+"jwks.json" {
			body = map[string]any{"keys": []any{}}
		}
		if body == nil || p.down.Load() {
			w.WriteHeader(http.StatusNotFound)
		}
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(srv.Close)
	p.url, p.issuer = srv.URL, srv.URL+path
	return p
}

// sign returns a token with claims in JSON besides the usual ones. Null removes a claim.
func (p *provider) sign(more string) string {
	claims := jwt.MapClaims{"iss": p.issuer, "sub": "u1", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, orPanic(auth.ParseClaims([]byte("{"+more+"}"))))
	maps.DeleteFunc(claims, func(_ string, v any) bool { return v == nil })
	token := jwt.NewWithClaims(jwt.GetSigningMethod(strings.Replace(p.alg, "Ed25519", "EdDSA", 1)), claims)
	token.Header["kid"], token.Header["alg"] = "k", p.alg
	return orPanic(token.SignedString(p.key))
}

// localize points the URLs of a recipe at the provider.
func (p *provider) localize(recipe string) string {
	return regexp.MustCompile(`"https://[^/"]+`).ReplaceAllString(recipe, `"`+p.url)
}

func tenantRows(t *testing.T) string {
	t.Helper()
	path, _ := sqliteFile(t, `CREATE TABLE things (n INTEGER PRIMARY KEY, org TEXT); INSERT INTO things VALUES (1, 'acme'), (2, 'other')`)
	return "\nstreams: {objects: memory}\ndatabase: sqlite:" + path + "\n"
}

func greeted(t *testing.T, url, token string) raw {
	t.Helper()
	c := rawClient(t, url, token)
	c.say(`{"type":"hello","protocol":1}`)
	return c
}

func TestDocumentedProviderRecipes(t *testing.T) {
	t.Parallel()
	guide := string(orPanic(os.ReadFile("../../docs/guides/auth.md")))
	for name, c := range map[string]struct{ path, alg, claims string }{
		"Clerk":    {"", "RS256", `"v":2,"fva":[7,-1],"azp":"https://app.example.com","o":{"id":"acme","rol":"admin"}`},
		"Auth0":    {"/", "RS256", `"sub":"auth0|1","aud":["API_ID","userinfo"],"https://example.com/org":"acme"`},
		"Supabase": {"/auth/v1", "ES256", `"aud":"authenticated","app_metadata":{"org":"acme"},"user_metadata":{"org":"other"}`},
		"Firebase": {"/PROJECT", "RS256", `"aud":"PROJECT","firebase":{"sign_in_provider":"password"},"org":"acme"`},
		"Keycloak": {"/realms/REALM", "RS256", `"aud":["tidewire","account"],"realm_access":{"roles":["staff"]},"org":"acme"`},
		"Cognito":  {"/POOL", "RS256", `"aud":"CLIENT_ID","token_use":"id","cognito:groups":["a"],"custom:org":"acme"`},
	} {
		t.Run(name, func(t *testing.T) {
			recipe := regexp.MustCompile(`\| ` + name + " \\| `(.*)` \\| `(.*)`").FindStringSubmatch(guide)
			p := newProvider(t, c.path, c.alg)
			local := p.localize(recipe[1])
			s := serve(t, "auth:\n  jwt: "+local+tenantRows(t)+"queries:\n- name: all\n  from: things\n  guard: authenticated\n  visible: "+recipe[2], nil)
			if got := greeted(t, s.url, p.sign(c.claims)).rowsOf("all"); got != "1" {
				t.Errorf("rows = %q, want 1", got)
			}
		})
	}
}

func wantDoctor(t *testing.T, yaml, token, want string) {
	t.Helper()
	out, _, err := twStdin(t, nil, token+"\n", "doctor", "--token", "-", "-c", writeConfig(t, yaml))
	if !strings.Contains(out, want) || strings.Contains(out, token) || (err != nil) != strings.Contains(out, "FAIL") {
		t.Errorf("want %q without the token, got %v:\n%s", want, err, out)
	}
}

func TestEveryAlgorithmAndKeyFormat(t *testing.T) {
	t.Parallel()
	for alg := range strings.FieldsSeq("RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA Ed25519") {
		p := newProvider(t, "", alg)
		for _, keys := range []string{"issuer: " + p.issuer, "jwks_url: " + p.url + "/certificates"} {
			wantDoctor(t, "auth:\n jwt:\n  audience: '*'\n  "+keys, p.sign(`"sub":9007199254740993`), `accepted as actor "9007199254740993"`)
		}
	}
}

func TestRejectedTokensAreExplained(t *testing.T) {
	t.Parallel()
	p := newProvider(t, "", "ES256")
	yaml := sprintf("auth: {jwt: {issuer: %q, audience: a}}", p.issuer) + tenantRows(t) + "queries: [{name: all, from: things, visible: org = $actor.o.id, guard: public}]"
	s := serve(t, yaml, nil)
	for want, token := range map[string]string{
		"trailing slash":  p.sign(`"aud":"a","iss":"` + p.issuer + `/"`),
		"missing: aud":    p.sign(``),
		"missing: exp":    p.sign(`"aud":"a","exp":null`),
		"wrong audience":  p.sign(`"aud":"b"`),
		"no sub":          p.sign(`"aud":"a","sub":null`),
		"leeway":          p.sign(`"aud":"a","nbf":9000000000`),
		"expired":         p.sign(`"aud":"a","exp":1`),
		"wrong algorithm": token(t, "u", map[string]any{"iss": p.issuer}),
		"malformed":       "an-opaque-token",
	} {
		wantDoctor(t, yaml, token, want)
		wantCode(t, dialError(t, s.url, token), wire.CodeSocketUnauthenticated)
		if log := s.stderr.String(); !strings.Contains(log, want) || strings.Contains(log, token) {
			t.Errorf("want %q without the token in the log:\n%s", want, log)
		}
	}
	valid := p.sign(`"aud":"a"`)
	wantDoctor(t, yaml, valid, "$actor.o.id is missing")
	if rows := greeted(t, s.url, valid).rowsOf("all"); rows != "" || !strings.Contains(s.stderr.String(), "claim=o.id") {
		t.Errorf("rows %q, log:\n%s", rows, s.stderr)
	}
	wantDoctor(t, sprintf("auth: {jwt: {issuer: '%s/', audience: a}}", p.url), valid, "the provider's issuer is")
	wantDoctor(t, sprintf("auth: {jwt: {jwks_url: '%s/.well-known/openid-configuration', audience: a}}", p.url), valid, "discovery document")
}

func TestIssuersVerifyOnlyTheirOwnTokens(t *testing.T) {
	t.Parallel()
	a, b := newProvider(t, "", "ES256"), newProvider(t, "", "ES256")
	yaml := sprintf("auth: {issuers: [{issuer: %q, audience: '*'}, {issuer: %q, audience: '*', actor_prefix: 'b:'}]}", a.issuer, b.issuer)
	wantDoctor(t, yaml, a.sign(``), `actor "u1"`)
	wantDoctor(t, yaml, b.sign(``), `actor "b:u1"`)
	wantDoctor(t, yaml, b.sign(`"iss":"`+a.issuer+`"`), "FAIL  token")
}

func TestNotReadyUntilKeysAreFetched(t *testing.T) {
	t.Parallel()
	p := newProvider(t, "", "ES256")
	p.down.Store(true)
	s := serve(t, sprintf("streams: {objects: memory}\nauth: {jwt: {issuer: %q, audience: '*'}}", p.issuer), nil)
	testenv.Eventually(t, "a log line", func() bool { return strings.Contains(s.stderr.String(), "JWKS fetch failed") })
	if status, _ := get(t, s.url+"/readyz"); status != http.StatusServiceUnavailable {
		t.Errorf("/readyz = %d, want 503", status)
	}
	p.down.Store(false)
	s = serve(t, sprintf("streams: {objects: memory}\nauth: {jwt: {issuer: %q, audience: '*'}}", p.issuer), nil)
	testenv.Eventually(t, "readiness", func() bool {
		status, _ := get(t, s.url+"/readyz")
		return status == http.StatusOK
	})
}

func TestQueryGuardReadsTheInput(t *testing.T) {
	t.Parallel()
	s := serve(t, "auth: {jwt: {secret: "+jwtSecret+"}}"+tenantRows(t)+"queries: [{name: q, from: things, visible: 'TRUE', where: org = $org, guard: input.org in actor.claims.orgs}]", nil)
	for input, want := range map[string]string{
		`{"org":"acme"}`: "subscribed", `{"org":"other"}`: "refused", `{}`: "refused", `{"org":"other","org":"acme"}`: "refused",
	} {
		c := greeted(t, s.url, token(t, "u", map[string]any{"orgs": []string{"acme"}}))
		c.say(`{"type":"subscribe","sid":"1","query":"q","input":` + input + `}`)
		if got := c.answer(); got["type"] != want {
			t.Errorf("%s: got %v, want %s", input, got, want)
		}
	}
}

func TestQueryGuardComparesAnInputByItsType(t *testing.T) {
	t.Parallel()
	s := serve(t, "auth: {jwt: {secret: "+jwtSecret+"}}"+tenantRows(t)+"queries: [{name: q, from: things, visible: 'TRUE', where: n = $id, guard: input.id != 1}]", nil)
	for id, want := range map[string]string{`1`: "refused", `"1"`: "refused", `"01"`: "refused", `2`: "subscribed", `"2"`: "subscribed"} {
		c := greeted(t, s.url, token(t, "u", nil))
		c.say(`{"type":"subscribe","sid":"1","query":"q","input":{"id":` + id + `}}`)
		if got := c.answer(); got["type"] != want {
			t.Errorf("%s: got %v, want %s", id, got, want)
		}
	}
}

func TestRefreshReloadsOnlyForClaimsThatAQueryReads(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"visible: org = $actor.org", `policy: 'row.org == actor.claims["org"]'`} {
		s := serve(t, "auth: {jwt: {secret: "+jwtSecret+"}}"+tenantRows(t)+"queries: [{name: q, from: things, guard: public, "+rule+"}]", nil)
		c := greeted(t, s.url, token(t, "u", map[string]any{"org": "acme", "fva": 0}))
		c.rowsOf("q")
		c.say(sprintf(`{"type":"auth","token":%q}`, token(t, "u", map[string]any{"org": "acme", "fva": 1})))
		for _, until := range []string{"authenticated", "reached"} {
			if _, frame, err := c.conn.Read(t.Context()); err != nil || !strings.Contains(string(frame), until) {
				t.Fatalf("%s: got %s, %v; want %s and no reload", rule, frame, err, until)
			}
			c.say(`{"type":"reach","id":"` + until[:1] + `"}`)
		}
		c.say(sprintf(`{"type":"auth","token":%q}`, token(t, "u", map[string]any{"org": "other"})))
		if rows := sprint(c.await("snapshot")["rows"]); rows != "[map[n:2 org:other]]" {
			t.Errorf("%s: rows after a change of tenant = %s", rule, rows)
		}
	}
}

func TestRefreshReloadsForClaimsOfIncludesAndSubqueries(t *testing.T) {
	t.Parallel()
	for _, part := range []string{
		"include: {same: {one: own, by: n}}",
		"visible: 'EXISTS (SELECT 1 FROM things t WHERE t.n = things.n AND t.org = $actor.org)'",
		`visible: "$actor.org = 'acme'"`,
	} {
		s := serve(t, "auth: {jwt: {secret: "+jwtSecret+"}}"+tenantRows(t)+`
entities: [{name: any, from: things}, {name: own, from: things, visible: org = $actor.org}]
queries: [{name: q, entity: any, guard: public, `+part+"}]", nil)
		c := greeted(t, s.url, token(t, "u", map[string]any{"org": "acme"}))
		c.say(`{"type":"subscribe","sid":"1","query":"q"}`)
		before := sprint(c.await("snapshot")["rows"])
		c.say(sprintf(`{"type":"auth","token":%q}`, token(t, "u", map[string]any{"org": "other"})))
		if after := sprint(c.await("snapshot")["rows"]); after == before {
			t.Errorf("%s: the rows are still %s", part, after)
		}
	}
}
