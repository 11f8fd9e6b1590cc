// Package batontest starts a temporary Baton server for your tests.
package batontest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	baton "baton.example/baton.git/sdk/go"
)

// Options configure a Server.
type Options struct {
	// Nodes is 1 or 3. Default: 1.
	Nodes int
}

// Server is a running "baton dev" with free ports and a temporary folder.
type Server struct {
	// URL is the first relay's URL. Pass it to connect() in the browser.
	URL string
	// Secret is the content of the relays' secret-file.
	Secret string
	// Env sets BATON_RELAYS, BATON_BACKEND_TOKEN, BATON_ENDPOINTS and BATON_JOBS_TOKEN, for your app.
	Env []string
	// Client is a backend client for the namespace acme.
	Client *baton.Client
	// Jobs is a client for jobs and locks, in the namespace jobs.
	Jobs *baton.Client

	t         testing.TB
	namespace string
	key       *baton.Key
}

// ready is the line of "baton dev --json".
type ready struct {
	URL, Relays, Endpoints, Namespace string
	BackendToken                      string `json:"backend_token"`
	SecretFile                        string `json:"secret_file"`
}

// findProgram returns $BATON_CLI, or the baton of @baton/cli in this folder or
// above, or else that in PATH.
func findProgram() string {
	if program := os.Getenv("BATON_CLI"); program != "" {
		return program
	}
	folder, _ := os.Getwd()
	for below := ""; folder != below; folder, below = filepath.Dir(folder), folder {
		program := filepath.Join(folder, "node_modules/.bin/baton")
		if _, err := os.Stat(program); err == nil {
			return program
		}
	}
	return "baton"
}

func awaitReady(output io.Reader) (r ready, err error) {
	said := ""
	for lines := bufio.NewScanner(output); lines.Scan(); said += lines.Text() {
		if strings.HasPrefix(lines.Text(), `{"url"`) {
			err = json.Unmarshal(lines.Bytes(), &r)
			return r, err
		}
	}
	return r, fmt.Errorf("%s", said)
}

// Start starts a server and waits until it is ready, or fails the test. The
// server stops and its data is deleted when the test ends or this process exits.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("baton dev didn't start: %v", err)
		}
	}
	if o.Nodes == 0 {
		o.Nodes = 1
	}
	command := exec.Command(findProgram(), "dev", "--test", "--json", fmt.Sprint("--nodes=", o.Nodes))
	_, err := command.StdinPipe() // the server ends when this closes
	must(err)
	output, err := command.StdoutPipe()
	must(err)
	command.Stderr = command.Stdout
	if err := command.Start(); err != nil {
		must(fmt.Errorf("%w; install @baton/cli, or set BATON_CLI to the program", err))
	}
	t.Cleanup(func() {
		_ = command.Process.Signal(syscall.SIGTERM)
		_ = command.Wait()
	})
	r, err := awaitReady(output)
	must(err)
	secret, err := os.ReadFile(r.SecretFile)
	must(err)
	s := &Server{URL: r.URL, Secret: strings.TrimSpace(string(secret)), t: t, namespace: r.Namespace}
	s.Env = []string{"BATON_RELAYS=" + r.Relays, "BATON_BACKEND_TOKEN=" + r.BackendToken, "BATON_ENDPOINTS=" + r.Endpoints}
	s.key, err = baton.SecretKey(s.Secret)
	must(err)
	s.Client, err = baton.New(baton.Options{Relays: strings.Split(r.Relays, ","), Token: r.BackendToken})
	must(err)
	t.Cleanup(s.Client.Close)
	// Signed here, because a baton before 0.6.0 prints no such token.
	jobsToken := s.Token(baton.Claims{
		Namespace: "jobs", User: "backend", Permissions: []string{"baton:backend"}, TTL: 30 * 24 * time.Hour,
	})
	s.Env = append(s.Env, "BATON_JOBS_TOKEN="+jobsToken)
	s.Jobs, err = baton.New(baton.Options{Relays: strings.Split(r.Relays, ","), Token: jobsToken})
	must(err)
	t.Cleanup(s.Jobs.Close)
	return s
}

// Token returns a browser token, by default for the namespace acme.
func (s *Server) Token(c baton.Claims) string {
	s.t.Helper()
	if c.Namespace == "" {
		c.Namespace = s.namespace
	}
	token, err := s.key.SignToken(c)
	if err != nil {
		s.t.Fatal(err)
	}
	return token
}
