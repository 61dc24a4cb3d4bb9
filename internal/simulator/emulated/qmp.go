package emulated

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
)

// monitor speaks QMP with one QEMU process over a private socket pair.
type monitor struct {
	conn           net.Conn
	mu             sync.Mutex // one command at a time
	enc            *json.Encoder
	responses      chan qmpMessage
	done           chan struct{} // closed when QEMU has exited
	shutdownReason string        // from the SHUTDOWN event; read after done
}

type qmpMessage struct {
	Return json.RawMessage `json:"return"`
	Error  *struct {
		Desc string `json:"desc"`
	} `json:"error"`
	Event string `json:"event"`
	Data  struct {
		Reason string `json:"reason"`
	} `json:"data"`
}

// newMonitor returns the monitor and the socket for QEMU to inherit.
func newMonitor() (*monitor, *os.File, error) {
	syscall.ForkLock.RLock() // a process started in between would inherit both ends
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(pair[0])
		syscall.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, fmt.Errorf("QMP: %w", err)
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "qmp"), os.NewFile(uintptr(pair[1]), "qmp of QEMU")
	conn, err := net.FileConn(ours)
	ours.Close()
	if err != nil {
		theirs.Close()
		return nil, nil, fmt.Errorf("QMP: %w", err)
	}
	m := &monitor{conn: conn, enc: json.NewEncoder(conn), responses: make(chan qmpMessage), done: make(chan struct{})}
	return m, theirs, nil
}

// readLoop forwards responses and records the shutdown reason until QEMU exits.
func (m *monitor) readLoop() {
	defer close(m.done)
	defer m.conn.Close()
	for dec := json.NewDecoder(m.conn); ; {
		var msg qmpMessage
		if dec.Decode(&msg) != nil {
			return
		}
		switch {
		case msg.Event == "SHUTDOWN":
			m.shutdownReason = msg.Data.Reason
		case msg.Return != nil || msg.Error != nil:
			m.responses <- msg
		}
	}
}

// execute runs a QMP command. The lock ensures that its response arrives before the next command is sent.
func (m *monitor) execute(command string, arguments any) (json.RawMessage, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	request := map[string]any{"execute": command}
	if arguments != nil {
		request["arguments"] = arguments
	}
	if err := m.enc.Encode(request); err != nil {
		return nil, fmt.Errorf("QMP %s: %w", command, err)
	}
	select {
	case resp := <-m.responses:
		if resp.Error != nil {
			return nil, fmt.Errorf("QMP %s: %s", command, resp.Error.Desc)
		}
		return resp.Return, nil
	case <-m.done:
		return nil, fmt.Errorf("QMP %s: QEMU is gone", command)
	}
}

// executeHMP runs a command of QEMU's human monitor and returns its text output.
func (m *monitor) executeHMP(line string) (string, error) {
	out, err := m.execute("human-monitor-command", map[string]string{"command-line": line})
	if err != nil {
		return "", err
	}
	var text string
	if err := json.Unmarshal(out, &text); err != nil {
		return "", fmt.Errorf("QMP %s: %w", line, err)
	}
	return text, nil
}
