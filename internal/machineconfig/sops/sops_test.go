package sops

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"
	"golang.org/x/crypto/ssh"
	"pgregory.net/rapid"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// user has an age key and an SSH key.
type user struct {
	age       *age.X25519Identity
	sshSecret []byte
	sshPublic string
}

func newUser(t *testing.T) user {
	t.Helper()
	public, secret, err := ed25519.GenerateKey(nil)
	must(t, err)
	block, err := ssh.MarshalPrivateKey(secret, "")
	must(t, err)
	sshPublic, err := ssh.NewPublicKey(public)
	must(t, err)
	id, err := age.GenerateX25519Identity()
	must(t, err)
	return user{id, pem.EncodeToMemory(block), strings.TrimSpace(string(ssh.MarshalAuthorizedKey(sshPublic)))}
}

func (u user) recipient() string { return u.age.Recipient().String() }

func (u user) keys() ([]age.Identity, error) { return []age.Identity{u.age}, nil }

func (u user) decrypt(t *testing.T, text string) string {
	t.Helper()
	out, err := Decrypt("f.yaml", []byte(text), u.keys)
	must(t, err)
	return string(out)
}

func (u user) encrypt(t *testing.T, text string) string {
	t.Helper()
	out, err := Encrypt([]byte(text), regexp.MustCompile("^values$"), []string{u.recipient()}, time.Now())
	must(t, err)
	return string(out)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, path string, text []byte) string {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, text, 0o600))
	return path
}

// runSOPS runs the real program on a file with the given name and text. env is all that it gets of the environment.
func runSOPS(t *testing.T, env, name, text string, args ...string) string {
	t.Helper()
	tier.Integration(t, tier.Tools)
	program, err := exec.LookPath("sops")
	if err != nil {
		program = tier.Path("bin/clients/sops")
	}
	if _, err := os.Stat(program); err != nil {
		tier.Missing(t, "sops is missing: install it, or run scripts/clients.sh")
	}

	var stderr bytes.Buffer
	c := exec.CommandContext(t.Context(), program, append(args, name)...)
	c.Dir, c.Stderr = t.TempDir(), &stderr
	c.Env = []string{"HOME=" + c.Dir, "SOPS_DISABLE_VERSION_CHECK=1", env}
	writeFile(t, filepath.Join(c.Dir, name), []byte(text))
	out, err := c.Output()
	if err != nil {
		t.Fatalf("sops %v: %v\n%s", args, err, &stderr)
	}
	return string(out)
}

// load returns the documents of text that are not empty.
func load(t testing.TB, text string) (docs []map[string]any) {
	t.Helper()
	var all []map[string]any
	must(t, yaml.Load([]byte(text), &all, yaml.WithAllDocuments()))
	for _, doc := range all {
		if len(doc) > 0 {
			docs = append(docs, doc)
		}
	}
	return docs
}

func lineOf(text, part string) int {
	before, _, _ := strings.Cut(text, part)
	return strings.Count(before, "\n") + 1
}

const everyType = `# first comment
kind: Config
name: base # comment on a line
values:
  # secret: comment in a mapping
  password: hunter2
  text: |
    two lines: ä
    # no comment
  tricky: ["yes", "1.30", "a: b", " lead", "it's", "null", "tab\there", "", "${v}"]
  list:
    # comment in a list
    - 1
    - -2.5
    - .inf
    - {deep: [true, false, null]}
    - - 2026-12-24T18:00:00+01:00
  empty: [[], {}]
  # comment at the end
plain_unencrypted: [0x10, 1.50, true, 2026-12-24, null, text]
token_secret: abc
kept_unencrypted: |+
  trailing

---
---
kind: Secrets
last: 1
`

func TestFilesOfSOPSDecryptAsInSOPS(t *testing.T) {
	u := newUser(t)
	for _, options := range []string{
		"{}",
		"{encrypted_regex: ^values$}",
		"{unencrypted_regex: ^(kind|list)$}",
		"{encrypted_suffix: _secret}",
		"{encrypted_comment_regex: 'secret:'}",
		"{unencrypted_comment_regex: 'secret: '}",
		"{encrypted_regex: ^values$, mac_only_encrypted: true}",
	} {
		t.Run(options, func(t *testing.T) {
			config := writeFile(t, filepath.Join(t.TempDir(), "config.yaml"), []byte("creation_rules: [{age: "+u.recipient()+", "+options[1:]+"]"))
			encrypted := runSOPS(t, "A=", "f.yaml", everyType, "--config", config, "encrypt")
			want := load(t, runSOPS(t, "SOPS_AGE_KEY="+u.age.String(), "f.yaml", encrypted, "decrypt"))

			for _, text := range []string{encrypted, strings.ReplaceAll(encrypted, "\n", "\r\n")} {
				got := u.decrypt(t, text)
				if diff := cmp.Diff(want, load(t, got)); diff != "" || strings.Contains(got, "ENC[") {
					t.Errorf("%s\n%s", diff, got)
				}
				for _, key := range []string{"token_secret:", "last:"} {
					if lineOf(got, key) != lineOf(text, key) {
						t.Errorf("%s moved from line %d to %d", key, lineOf(text, key), lineOf(got, key))
					}
				}
				for _, comment := range regexp.MustCompile(`# .*comment.*`).FindAllString(everyType, -1) {
					if !strings.Contains(got, comment) {
						t.Errorf("%q is lost:\n%s", comment, got)
					}
				}
			}
		})
	}
}

func TestJSONStaysJSON(t *testing.T) {
	const plain = `{"a": {"sops": [1, 2.5, true, null, "", "é <\"\n\u0007"]}, "b_unencrypted": [12345678901, 1e21, "x"]}`
	u := newUser(t)
	encrypted := runSOPS(t, "A=", "f.json", plain, "encrypt", "--age", u.recipient())
	var compact bytes.Buffer
	must(t, json.Compact(&compact, []byte(encrypted)))

	for _, text := range []string{encrypted, compact.String()} {
		var got, want any
		must(t, json.Unmarshal([]byte(u.decrypt(t, text)), &got))
		must(t, json.Unmarshal([]byte(plain), &want))
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
}

func TestSOPSDecryptsOurFiles(t *testing.T) {
	u := newUser(t)
	plain, _, _ := strings.Cut(everyType, "---")
	for env, keys := range map[string]*regexp.Regexp{
		"SOPS_AGE_KEY=" + u.age.String(): regexp.MustCompile("^values$"),
		"SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + writeFile(t, filepath.Join(t.TempDir(), "id"), u.sshSecret): nil,
	} {
		encrypted, err := Encrypt([]byte(plain), keys, []string{u.recipient(), u.sshPublic + " me@example.com\n"}, time.Now())
		must(t, err)
		if secret := regexp.MustCompile(`hunter2|comment (in|at)`).Find(encrypted); secret != nil {
			t.Errorf("%q is readable:\n%s", secret, encrypted)
		}
		if readable := bytes.Contains(encrypted, []byte("kind: Config")); readable != (keys != nil) {
			t.Errorf("with %v, the kind is readable: %t", keys, readable)
		}
		if diff := cmp.Diff(load(t, plain), load(t, runSOPS(t, env, "f.yaml", string(encrypted), "decrypt"))); diff != "" {
			t.Error(diff)
		}
	}
}

func TestAnyTextComesBackOnItsLine(t *testing.T) {
	u := newUser(t)
	words := rapid.SampledFrom([]string{"<<", "~", "-", "---", "...", "?", "a:", "#", "1e3", "0o7", "1_0", "=", "2026-01-01", "\u0085", "\u2028", "\ufeff", " ", "\n", "\r", "x"})
	rapid.Check(t, func(r *rapid.T) {
		secret := rapid.OneOf(rapid.String(), rapid.Map(rapid.SliceOfN(words, 1, 3), func(s []string) string { return strings.Join(s, "") })).Draw(r, "secret")
		quoted := value{secret, "str"}.format(false)
		got := u.decrypt(t, u.encrypt(t, "values:\n  a: "+quoted+"\n  b:\n    - "+quoted+"\nend: 1\n"))
		want := []map[string]any{{"values": map[string]any{"a": secret, "b": []any{secret}}, "end": 1}}
		if diff := cmp.Diff(want, load(t, got)); diff != "" || !strings.HasSuffix(got, "\nend: 1\n") || strings.Count(got, "\n") != 5 {
			r.Fatalf("%s\n%s", diff, got)
		}
	})
}

func TestPlainDocumentsKeepTheirBytesAndLines(t *testing.T) {
	const before, after = "# ENC[AES256_GCM, in a comment\r\n{kind:   A}\r\n--- {sops: tool}\n---\n", "--- {not: [yaml\n"
	u := newUser(t)
	text := before + u.encrypt(t, "values: {a: one}\n") + "---\n" + u.encrypt(t, "values:\n  b: two\n") + after
	text = strings.Replace(text, "b: ENC", "b: >-\n    ENC", 1) // as some formatters write long lines

	got := u.decrypt(t, text)
	if !strings.HasPrefix(got, before+`values: {a: "one"}`) || !strings.Contains(got, "b: two\n") || !strings.HasSuffix(got, after) || lineOf(got, after) != lineOf(text, after) {
		t.Errorf("got:\n%s", got)
	}
	if same, err := Decrypt("f.yaml", []byte(before+after), nil); err != nil || string(same) != before+after {
		t.Errorf("a plain text became %q, %v", same, err)
	}
}

func TestErrorsNameTheLineAndNoValue(t *testing.T) {
	u, other := newUser(t), newUser(t)
	const plain = "kind: Secrets\nvalues:\n  a: hunter2\n  b: hunter2\n"
	good := u.encrypt(t, plain)
	edit := func(pattern, replacement string) string {
		return regexp.MustCompile(pattern).ReplaceAllString(good, replacement)
	}
	groups := writeFile(t, filepath.Join(t.TempDir(), "config.yaml"), []byte("creation_rules: [{key_groups: [{age: ["+u.recipient()+"]}, {age: ["+other.recipient()+"]}]}]"))

	for _, c := range []struct{ why, text, want, hint string }{
		{"another recipient", other.encrypt(t, plain), "f.yaml:3: found no secret key for the file's recipients: " + other.recipient(), "SOPS_AGE_KEY_FILE"},
		{"only PGP", edit("  age:", "  pgp:"), "f.yaml:3: the file is encrypted for PGP", "sops decrypt FILE | talos-manager apply -f -"},
		{"key groups", runSOPS(t, "A=", "f.yaml", plain, "--config", groups, "encrypt"), "f.yaml:3: the file is encrypted for key groups", "sops decrypt"},
		{"plain value edited", edit("Secrets", "Other"), "f.yaml:3: the file was changed", "sops edit"},
		{"value removed", edit("  b: .*\n", ""), "f.yaml:3: the file was changed", "sops edit"},
		{"value added", edit("  b: ", "  c: hunter2\n  b: "), "f.yaml:3: the file was changed", "sops edit"},
		{"time edited", edit(`lastmodified: (.)2`, "lastmodified: ${1}1"), "f.yaml:3: the file was changed", "sops edit"},
		{"key renamed", edit("  b: ", "  c: "), "f.yaml:6: the encrypted value was changed or moved", "sops edit"},
		{"nonce cut", edit("iv:....", "iv:"), "f.yaml:5: the encrypted value was changed or moved", "sops edit"},
		{"type edited", edit("type:str", "type:int"), "f.yaml:5: the encrypted value was changed or moved", "sops edit"},
		{"plain value replaced by an alias of its name", strings.NewReplacer("a: E", "a: &x E", "z: x", "z: *x").Replace(u.encrypt(t, plain+"z: x\n")), "f.yaml:7: the file was changed", "sops edit"},
		{"metadata removed", edit("(?s)sops:.*", ""), "f.yaml:5: the value is encrypted, but", "sops edit"},
		{"merge conflict", edit("  b: ", "\t<<<<<<< hunter2\n  b: "), "f.yaml:6: the encrypted document is not valid YAML", "sops edit"},
		{"escaped ciphertext", edit("  b: E(.*)", `  b: "\x45$1"`), "f.yaml:3: the file is not in the format that", "sops decrypt"},
	} {
		out, err := Decrypt("f.yaml", []byte("plain: 1\n---\n"+c.text), u.keys)
		if out != nil || fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("%s: got %q, %v", c.why, out, err)
			continue
		}
		if hint := fleet.AdviceOf(err).Text; !strings.HasPrefix(err.Error(), c.want) || !strings.Contains(hint, c.hint) || strings.Contains(err.Error()+hint, "hunter2") {
			t.Errorf("%s: %v\n%s", c.why, err, hint)
		}
	}
}

func TestMACOnlyEncryptedAllowsEditsOfPlainValues(t *testing.T) {
	u := newUser(t)
	config := writeFile(t, filepath.Join(t.TempDir(), "config.yaml"), []byte("creation_rules: [{age: "+u.recipient()+", encrypted_regex: ^token$, mac_only_encrypted: true}]"))
	encrypted := runSOPS(t, "A=", "f.yaml", "name: old\ntoken: abc\n", "--config", config, "encrypt")

	if got := u.decrypt(t, strings.Replace(encrypted, "name: old", "name: new", 1)); got != "name: new\ntoken: abc\n" {
		t.Errorf("got %q", got)
	}
	if _, err := Decrypt("f.yaml", regexp.MustCompile("token: ENC.*").ReplaceAll([]byte(encrypted), []byte("token: other")), u.keys); err == nil {
		t.Error("an encrypted value was replaced by a plain one")
	}
}

func TestAValueCopiedIntoACommentAddsNoFields(t *testing.T) {
	u := newUser(t)
	text := u.encrypt(t, "values:\n  - \"a\\nadded: 1\"\n")
	copied := strings.Replace(regexp.MustCompile(`ENC\[.*`).FindString(text), "type:str", "type:comment", 1)
	if got := u.decrypt(t, "#"+copied+"\n"+text); len(load(t, got)[0]) != 1 {
		t.Errorf("got:\n%s", got)
	}
}

func TestEncryptRefuses(t *testing.T) {
	u := newUser(t)
	for _, c := range []struct {
		want, text string
		recipients []string
	}{
		{"requires a recipient", "a: 1", nil},
		{"not an age or SSH public key", "a: 1", []string{u.recipient(), "age1nothing"}},
		{"recipient's secret key", "a: 1", []string{u.age.String()}},
		{"one YAML mapping", "a: 1\n---\nb: 2", []string{u.recipient()}},
		{"one YAML mapping", "", []string{u.recipient()}},
		{"aliases", "a: &x 1\nb: *x", []string{u.recipient()}},
	} {
		_, err := Encrypt([]byte(c.text), nil, c.recipients, time.Now())
		if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), u.age.String()) {
			t.Errorf("want %q, got %v", c.want, err)
		}
	}
}

func TestKeysAreFoundWhereSOPSLooks(t *testing.T) {
	u := newUser(t)
	encrypted, err := Encrypt([]byte("a: 1\n"), nil, []string{u.recipient(), u.sshPublic}, time.Now())
	must(t, err)
	folderWith := func(path string, text []byte) string {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, path), text)
		return dir
	}
	ageKey := []byte("# created today\r\n" + u.age.String() + "\r\n")

	for _, c := range []struct{ variable, value, wantError string }{
		{"SOPS_AGE_KEY", newUser(t).age.String() + " " + u.age.String(), ""},
		{"SOPS_AGE_KEY_FILE", folderWith("k", ageKey) + "/k", ""},
		{"SOPS_AGE_SSH_PRIVATE_KEY_FILE", folderWith("k", u.sshSecret) + "/k", ""},
		{"XDG_CONFIG_HOME", folderWith("sops/age/keys.txt", ageKey), ""},
		{"HOME", folderWith(".ssh/id_ed25519", u.sshSecret), ""},
		{"HOME", folderWith(".ssh/id_rsa", []byte("unusable")), "f.yaml:1: found no secret key"},
		{"SOPS_AGE_KEY", u.age.String()[:50], "f.yaml:1: the file is encrypted, and SOPS_AGE_KEY has no usable key"},
		{"SOPS_AGE_KEY_FILE", u.age.String(), "f.yaml:1: the file is encrypted, and the file in SOPS_AGE_KEY_FILE cannot be read: no such file"},
	} {
		getenv := func(name string) string { return map[string]string{c.variable: c.value}[name] }
		got, err := Decrypt("f.yaml", encrypted, func() ([]age.Identity, error) { return Keys(getenv) })
		switch {
		case c.wantError == "" && string(got) != "a: 1\n":
			t.Errorf("%s: got %q, %v", c.variable, got, err)
		case c.wantError != "" && (err == nil || !strings.HasPrefix(err.Error(), c.wantError) || strings.Contains(err.Error(), u.age.String()[:30])):
			t.Errorf("%s: want %q, got %v", c.variable, c.wantError, err)
		}
	}
}
