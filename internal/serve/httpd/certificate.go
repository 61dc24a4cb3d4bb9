package httpd

import (
	"crypto/tls"
	"log/slog"
	"os"
	"sync"
	"time"
)

// CertFiles serves a certificate from files. It reloads them when they change, so a renewal needs no restart.
type CertFiles struct {
	Cert, Key string
	Log       *slog.Logger

	mu          sync.Mutex
	current     *tls.Certificate
	lastChecked time.Time
	modTimes    [2]time.Time
}

// reloadCheckInterval is the minimum time between two checks of the files.
const reloadCheckInterval = 5 * time.Second

// TLSConfig returns the server's TLS config, or an error if the files cannot be read now.
func (f *CertFiles) TLSConfig() (*tls.Config, error) {
	if err := f.reloadIfChanged(); err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: f.getCertificate}, nil
}

func (f *CertFiles) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.lastChecked) > reloadCheckInterval {
		if err := f.reloadIfChanged(); err != nil { // perhaps only half written
			f.Log.Warn("the certificate cannot be reloaded; the previous one stays in use", "error", err)
		}
	}
	return f.current, nil
}

func (f *CertFiles) reloadIfChanged() error {
	f.lastChecked = time.Now()
	var modTimes [2]time.Time
	for i, name := range []string{f.Cert, f.Key} {
		info, err := os.Stat(name)
		if err != nil {
			return err
		}
		modTimes[i] = info.ModTime()
	}
	if modTimes == f.modTimes {
		return nil
	}
	c, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		return err
	}
	if f.current != nil {
		f.Log.Info("the certificate has changed", "file", f.Cert)
	}
	f.current, f.modTimes = &c, modTimes
	return nil
}
