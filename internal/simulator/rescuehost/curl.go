package rescuehost

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// curl is one run of curl 7.88 for one URL. Its failures are *exitError with curl's exit codes.
type curl struct {
	*call
	url                                             string
	fail, silent, showError, follow, head, insecure bool
	onlyIPv4                                        bool
	output, byteRange, header, headerFile           string
	writeOut                                        string
	resumeAt                                        int64
	retries                                         int
	maxSeconds, connectSeconds, stallSeconds        int

	httpStatus int   // of the last response
	received   int64 // bytes of the last body
}

func runCurl(c *call) error {
	t, flags := &curl{call: c}, newFlags()
	flags.BoolVarP(&t.fail, "fail", "f", false, "")
	flags.BoolVarP(&t.silent, "silent", "s", false, "")
	flags.BoolVarP(&t.showError, "show-error", "S", false, "")
	flags.BoolVarP(&t.follow, "location", "L", false, "")
	flags.BoolVarP(&t.head, "head", "I", false, "")
	flags.BoolVarP(&t.insecure, "insecure", "k", false, "")
	flags.BoolVarP(&t.onlyIPv4, "ipv4", "4", false, "")
	flags.StringVarP(&t.output, "output", "o", "", "")
	flags.StringVarP(&t.byteRange, "range", "r", "", "")
	flags.StringVarP(&t.header, "header", "H", "", "")
	flags.StringVarP(&t.headerFile, "dump-header", "D", "", "")
	flags.StringVarP(&t.writeOut, "write-out", "w", "", "")
	flags.Int64VarP(&t.resumeAt, "continue-at", "C", 0, "")
	flags.IntVar(&t.retries, "retry", 0, "")
	flags.IntVar(&t.maxSeconds, "max-time", 0, "")
	flags.IntVar(&t.connectSeconds, "connect-timeout", 300, "")
	flags.IntVar(&t.stallSeconds, "speed-time", 0, "")
	flags.Int("speed-limit", 0, "") // only a transfer that stands still counts as too slow
	if flags.Parse(c.args) != nil || flags.NArg() != 1 {
		return c.unsupported()
	}
	t.url = flags.Arg(0)

	failure := t.fetchWithRetries()
	t.printWriteOut()
	if failure == nil {
		return nil
	}
	if t.silent && !t.showError {
		return exitWith(failure.status)
	}
	return failf(failure.status, "(%d) %s", failure.status, failure.message)
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// fetchWithRetries retries after a timeout or a transient HTTP status.
func (t *curl) fetchWithRetries() *exitError {
	for attempt, delay := 0, time.Second; ; attempt, delay = attempt+1, delay*2 {
		t.httpStatus, t.received = 0, 0
		failure := t.fetch()
		if failure == nil {
			return nil
		}
		transient := failure.status == 28 || slices.Contains([]int{408, 429, 500, 502, 503, 504}, t.httpStatus)
		if !transient || attempt == t.retries || !t.host.world.Sleep(t.ctx, delay) {
			return failure
		}
	}
}

func (t *curl) fetch() *exitError {
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	if t.maxSeconds > 0 {
		defer time.AfterFunc(t.host.realTimeout(seconds(t.maxSeconds)), cancel).Stop()
	}
	req, err := t.newRequest(ctx)
	if err != nil {
		return &exitError{3, "URL rejected: Malformed input to a URL function"}
	}
	res, err := t.client().Do(req)
	if err != nil {
		return requestFailure(req, err)
	}
	defer res.Body.Close()

	t.httpStatus = res.StatusCode
	if t.headerFile != "" && t.writeFile(t.headerFile, formatHeaders(res)) != nil {
		return &exitError{23, "Failed to open " + t.headerFile}
	}
	if t.fail && res.StatusCode >= 400 {
		return &exitError{22, fmt.Sprintf("The requested URL returned error: %d", res.StatusCode)}
	}
	if t.resumeAt > 0 && !strings.HasPrefix(res.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", t.resumeAt)) {
		return &exitError{33, "HTTP server doesn't seem to support byte ranges. Cannot resume."}
	}
	return t.copyBody(res, cancel)
}

func (t *curl) newRequest(ctx context.Context) (*http.Request, error) {
	method := http.MethodGet
	if t.head {
		method = http.MethodHead
	}
	req, err := http.NewRequestWithContext(ctx, method, t.url, nil)
	if err != nil {
		return nil, err
	}

	req.Header.Set("User-Agent", "curl/7.88.1")
	req.Header.Set("Accept", "*/*")
	if t.byteRange != "" {
		req.Header.Set("Range", "bytes="+t.byteRange)
	}
	if t.resumeAt > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", t.resumeAt))
	}
	if name, value, ok := strings.Cut(t.header, ":"); ok {
		req.Header.Set(name, strings.TrimSpace(value))
	}
	return req, nil
}

func (t *curl) client() *http.Client {
	client := &http.Client{Transport: registryTransport{t, &http.Transport{
		DialContext: t.dial, DisableKeepAlives: true, DisableCompression: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: t.insecure},
	}}}
	if !t.follow {
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	return client
}

// dial connects from the machine's address to the world, or through Options.DialExternal.
func (t *curl) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	h := t.host
	target, err := netip.ParseAddrPort(addr)
	isName := err != nil
	timeout := max(h.world.RealDuration(seconds(t.connectSeconds)), 250*time.Millisecond)
	if isName {
		timeout = max(timeout, 20*time.Second) // the world's services are always up, but the real machine may be busy
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	switch known := h.world.Net.Contains(addr); {
	case !known && h.options.DialExternal != nil:
		if err := h.machine.AwaitDialOut(ctx, addr); err != nil {
			return nil, err
		}
		return h.options.DialExternal(ctx, network, addr)
	case !known && isName:
		return nil, &net.DNSError{Err: "no such host", Name: addr, IsNotFound: true}
	}
	source := h.machine.IPv4
	if (target.Addr().Is6() || !source.IsValid()) && h.machine.IPv6Net.IsValid() {
		source = h.ipv6Address()
	}
	return h.world.Net.Dialer(source)(ctx, network, addr)
}

// requestFailure returns curl's exit code and message for a request that got no response.
func requestFailure(req *http.Request, err error) *exitError {
	_, isDNS := errors.AsType[*net.DNSError](err)
	_, isCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	netErr, isNet := errors.AsType[net.Error](err)
	port := cmp.Or(req.URL.Port(), map[string]string{"http": "80", "https": "443"}[req.URL.Scheme])
	connect := fmt.Sprintf("Failed to connect to %s port %s", req.URL.Hostname(), port)
	switch {
	case isDNS:
		return &exitError{6, "Could not resolve host: " + req.URL.Hostname()}
	case isCertificate:
		return &exitError{60, "SSL certificate problem: unable to get local issuer certificate"}
	case errors.Is(err, syscall.ECONNREFUSED):
		return &exitError{7, connect + " after 0 ms: Couldn't connect to server"}
	case req.Context().Err() != nil, isNet && netErr.Timeout(), errors.Is(err, context.DeadlineExceeded):
		return &exitError{28, connect + ": Connection timed out"}
	case strings.Contains(err.Error(), "EOF"):
		return &exitError{52, "Empty reply from server"}
	}
	return &exitError{56, err.Error()}
}

func formatHeaders(res *http.Response) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s %s\r\n", res.Proto, res.Status)
	_ = res.Header.Write(&b)
	b.WriteString("\r\n")
	return b.Bytes()
}

// copyBody writes the body, or the headers for --head, to the output. cancel aborts the request.
func (t *curl) copyBody(res *http.Response, cancel func()) *exitError {
	out := &recordingWriter{Writer: t.stdout}
	if t.output != "" {
		f, err := t.create(t.output)
		if err != nil {
			return &exitError{23, "Failure writing output to destination"}
		}
		defer f.Close()
		out.Writer = f
	}
	if t.head {
		_, _ = out.Write(formatHeaders(res))
	}

	var stalled atomic.Bool
	var err error
	t.received, err = copyBuffered(out, t.watchForStall(res.Body, func() {
		stalled.Store(true)
		cancel()
	}))
	switch {
	case stalled.Load():
		return &exitError{28, fmt.Sprintf("Operation too slow. Less than 1000 bytes/sec transferred the last %d seconds", t.stallSeconds)}
	case out.err != nil:
		return &exitError{23, "Failure writing output to destination"}
	case err == nil:
		return nil
	case res.Request.Context().Err() != nil:
		return &exitError{28, fmt.Sprintf("Operation timed out after %d milliseconds with %d bytes received", t.maxSeconds*1000, t.received)}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return &exitError{18, fmt.Sprintf("transfer closed with %d bytes remaining to read", res.ContentLength-t.received)}
	}
	return &exitError{56, "Recv failure: Connection reset by peer"}
}

// watchForStall returns a reader that calls onStall when one read of body takes longer than --speed-time.
func (t *curl) watchForStall(body io.Reader, onStall func()) io.Reader {
	if t.stallSeconds == 0 {
		return body
	}
	timeout := max(t.host.world.RealDuration(seconds(t.stallSeconds)), 20*time.Second) // the real machine may be busy
	return readerFunc(func(p []byte) (int, error) {
		defer time.AfterFunc(timeout, onStall).Stop()
		return body.Read(p)
	})
}

// printWriteOut prints the format of --write-out, also after a failure.
func (t *curl) printWriteOut() {
	w := t.stdout
	format, toStderr := strings.CutPrefix(t.writeOut, "%{stderr}")
	if toStderr {
		w = t.stderr
	}
	if format != "" {
		values := strings.NewReplacer("%{http_code}", fmt.Sprintf("%03d", t.httpStatus), "%{size_download}", strconv.FormatInt(t.received, 10), `\n`, "\n")
		fmt.Fprint(w, values.Replace(format))
	}
}
