package talosnode_test

import (
	"bufio"
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// A node sends its logs as soon as a receiver listens, and resumes after a connection breaks. Only service logs carry the tags.
func TestANodeSendsItsLogs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		const at = "10.5.9.9:5044"
		l.startConfiguredMachine(2, func(m *world.Machine) []byte {
			text := strings.Replace(string(l.controlPlaneConfig(m)), "machine:\n", "machine:\n    logging:\n        destinations:\n            - endpoint: tcp://"+at+"/\n              format: json_lines\n              extraTags: {node: first}\n", 1)
			return []byte(text + "\n---\napiVersion: v1alpha1\nkind: KmsgLogConfig\nname: a\nurl: tcp://" + at + "/\n")
		})
		receiver, err := l.world.Net.Listen(at)
		if err != nil {
			t.Fatal(err)
		}
		defer receiver.Close()

		var mu sync.Mutex
		connections, services, kernel := 0, map[string]int{}, 0
		go func() {
			for {
				c, err := receiver.Accept()
				if err != nil {
					return
				}
				mu.Lock()
				connections++
				ends := connections < 3
				mu.Unlock()
				go func() {
					defer c.Close()
					for lines := bufio.NewScanner(c); lines.Scan(); {
						var m map[string]any
						if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
							t.Errorf("%s: %v", lines.Bytes(), err)
						}
						mu.Lock()
						if id, is := m["talos-service"].(string); is && m["node"] == "first" {
							services[id]++
						} else if m["facility"] != nil && m["node"] == nil {
							kernel++
						} else {
							t.Errorf("it sends %v", m)
						}
						mu.Unlock()
						if ends {
							return
						}
					}
				}()
			}
		}()
		l.eventually("the logs", func(context.Context) bool {
			mu.Lock()
			defer mu.Unlock()
			return connections > 2 && kernel > 0 && services["kubelet"] > 3
		})
	})
}
