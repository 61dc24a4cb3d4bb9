// Acceptance creates a production cluster in an empty Hetzner Cloud project, runs an application, reboots nodes, and
// deletes everything again. It costs money. See docs/development/acceptance-test.md.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"
)

type options struct {
	binary, manifest, report string
	serverType, location     string
	cni, upgradeFrom         string
	checksFirewall           bool
	timeout, poll            time.Duration
}

// A run is one execution of the test.
type run struct {
	options
	token   string
	cluster string
	home    string // of all commands, so that they see none of the user's contexts
	project *project
	log     *report
	appURL  string
}

func main() {
	var o options
	flag.StringVar(&o.binary, "binary", "bin/talos-manager", "the binary to test")
	flag.StringVar(&o.manifest, "manifest", "examples/production/app.yaml", "the application")
	flag.StringVar(&o.report, "report", "e2e-hetzner-report.txt", "file to write the report to")
	flag.StringVar(&o.serverType, "type", "cpx22", "server type")
	flag.StringVar(&o.location, "location", "fsn1", "location")
	flag.StringVar(&o.cni, "cni", "flannel", "flannel or cilium")
	flag.StringVar(&o.upgradeFrom, "upgrade-from", "", "install this version of Talos, such as v1.13, and upgrade at the end")
	flag.BoolVar(&o.checksFirewall, "check-firewall", true, "run firewall check")
	flag.DurationVar(&o.timeout, "timeout", 30*time.Minute, "time limit for each step")
	flag.DurationVar(&o.poll, "poll", time.Second, "interval between requests to the application")
	flag.Parse()

	if err := start(context.Background(), o); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
	fmt.Println("PASS")
}

func start(ctx context.Context, o options) error {
	if _, err := exec.LookPath("kubectl"); err != nil {
		return fmt.Errorf("install kubectl first: %w", err)
	}
	input := bufio.NewScanner(os.Stdin)
	token, err := readToken(input)
	if err != nil {
		return err
	}
	r := &run{options: o, token: token, cluster: "e2e-" + strings.ToLower(rand.Text()[:10])}
	r.project = openProject(token, r.cluster)
	if err := r.project.checkEmpty(ctx); err != nil {
		return err
	}
	if r.log, err = createReport(o.report, token); err != nil {
		return err
	}
	defer r.log.close()
	if r.home, err = os.MkdirTemp("", r.cluster+"-"); err != nil {
		return err
	}

	// The cleanup must also run if the user interrupts the test or closes its terminal.
	interruptible, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	if err := r.confirmCost(interruptible, input); err != nil {
		return errors.Join(err, r.deleteManager(ctx))
	}
	r.log.printf("If this test is killed, clean up with: HOME=%s %s down %s --delete-volumes", r.home, o.binary, r.cluster)
	if err = r.test(interruptible); err != nil {
		r.diagnose(ctx)
	}
	return errors.Join(err, r.cleanUp(ctx))
}

// readToken ignores HCLOUD_TOKEN, which usually opens a project that matters.
func readToken(input *bufio.Scanner) (string, error) {
	fmt.Print("Read & Write API token of an empty Hetzner Cloud project: ")
	defer fmt.Println()
	var typed []byte
	var err error
	if fd := int(os.Stdin.Fd()); term.IsTerminal(fd) {
		typed, err = term.ReadPassword(fd)
	} else if input.Scan() {
		typed = input.Bytes()
	}
	token := strings.TrimSpace(string(typed))
	if err == nil && token == "" {
		err = errors.New("no token was entered. This test never reads HCLOUD_TOKEN")
	}
	return token, err
}

func (r *run) confirmCost(ctx context.Context, input *bufio.Scanner) error {
	if err := r.step(ctx, "quote", r.quote); err != nil {
		return err
	}
	fmt.Print("Hetzner bills each started hour. Type yes to buy all of this, and to store the token in the cluster: ")
	confirmed := make(chan bool, 1)
	go func() { confirmed <- input.Scan() && strings.TrimSpace(input.Text()) == "yes" }() // a read cannot be cancelled
	select {
	case ok := <-confirmed:
		if ok {
			return r.project.checkEmpty(ctx)
		}
	case <-ctx.Done():
	}
	return errors.New("not confirmed, so nothing was bought")
}
