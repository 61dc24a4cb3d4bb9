package host_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/host"
)

// TestMethodsAnswerAsRecorded replays calls to a real control plane. It compares codes, messages, response field names and,
// where deterministic, the number of stream messages.
func TestMethodsAnswerAsRecorded(t *testing.T) {
	w := newWorld(t)
	conn := startHost(t, w, controlPlaneOptions(w))
	for _, r := range readRecording(t, "testdata/07-methods.jsonl") {
		t.Run(r.Method+" "+string(r.Request), func(t *testing.T) {
			timeout := 10 * time.Second
			if r.Code == "DeadlineExceeded" {
				timeout = 50 * time.Millisecond // an endless stream
			}
			all, err := callByName(t, conn, timeout, r.Method, string(r.Request))
			got := status.Convert(err)
			if got.Code().String() != r.Code {
				t.Fatalf("%v %q, recorded %s %q", got.Code(), got.Message(), r.Code, r.Message)
			}
			if r.Code != "DeadlineExceeded" && maskPorts(got.Message()) != maskPorts(r.Message) {
				t.Errorf("message %q, recorded %q", got.Message(), r.Message)
			}
			have := fieldNames(t, all)
			for _, k := range r.Keys {
				if !have[k] && !isIncidentalField(r.Method, k) {
					t.Errorf("no field %q", k)
				}
			}
			if hasStableCount(r) && len(all) != r.Messages {
				t.Errorf("%d messages, recorded %d", len(all), r.Messages)
			}
			checkChunkSizes(t, r.Method, all)
		})
	}
}

// maskPorts replaces the random port numbers in a message.
func maskPorts(s string) string { return regexp.MustCompile(`:\d{5}->`).ReplaceAllString(s, ":PORT->") }

// isIncidentalField reports whether a field is specific to the recorded node, such as a process' uid.
func isIncidentalField(method, key string) bool {
	return strings.HasSuffix(method, "Netstat") && key == "uid"
}

// hasStableCount reports whether the number of messages of a call is deterministic. Others vary: the recorded root had an extra
// directory, logs and binaries differ in length, and the lab had more images.
func hasStableCount(r recordedCall) bool {
	switch {
	case strings.HasSuffix(r.Method, "/List") && len(r.Request) > 0 && !strings.Contains(r.Method, "Image"),
		strings.HasSuffix(r.Method, "/Read"), strings.HasSuffix(r.Method, "/DiskUsage"), strings.HasSuffix(r.Method, "/Pull"):
		return true
	}
	return strings.HasSuffix(r.Method, "/Logs") && r.Messages <= 1
}

// checkChunkSizes checks that logs and files arrive in chunks of 1024 bytes, except for the last.
func checkChunkSizes(t *testing.T, method string, all []proto.Message) {
	t.Helper()
	if !strings.HasSuffix(method, "/Logs") && !strings.HasSuffix(method, "/Read") {
		return
	}
	for i, m := range all {
		if n := len(m.(*common.Data).Bytes); n > 1024 || n < 1024 && i < len(all)-1 {
			t.Errorf("piece %d of %d has %d bytes", i, len(all), n)
		}
	}
}

func fieldNames(t *testing.T, all []proto.Message) map[string]bool {
	t.Helper()
	have := map[string]bool{}
	for i, m := range all {
		if i > 100 {
			break
		}
		b, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		var v any
		if err := json.Unmarshal(b, &v); err != nil {
			t.Fatal(err)
		}
		collectKeys(v, have)
	}
	return have
}

func collectKeys(v any, into map[string]bool) {
	switch v := v.(type) {
	case map[string]any:
		for k, inner := range v {
			into[k] = true
			collectKeys(inner, into)
		}
	case []any:
		for _, inner := range v {
			collectKeys(inner, into)
		}
	}
}

func TestFollowStreamsNewLinesUntilClientLeaves(t *testing.T) {
	w := newWorld(t)
	o := controlPlaneOptions(w)
	c := machine.NewMachineServiceClient(startHost(t, w, o))
	s, err := c.Logs(t.Context(), &machine.LogsRequest{Id: "kubelet", Follow: true, TailLines: 1})
	if err != nil {
		t.Fatal(err)
	}
	first, err := s.Recv()
	if err != nil || bytes.Count(first.Bytes, []byte("\n")) != 1 {
		t.Fatalf("first message %q, %v: want the last line", first.GetBytes(), err)
	}
	io.WriteString(o.Logs.ServiceWriter("kubelet"), "something new\n")
	next, err := s.Recv()
	if err != nil || string(next.Bytes) != "something new\n" {
		t.Errorf("next message %q, %v", next.GetBytes(), err)
	}
}

func TestFullLogDropsOldestWholeLines(t *testing.T) {
	w := newWorld(t)
	o := controlPlaneOptions(w)
	line := strings.Repeat("x", 99) + "\n"
	for range 15000 {
		io.WriteString(o.Logs.ServiceWriter("etcd"), line)
	}
	all, err := callByName(t, startHost(t, w, o), 10*time.Second, "machine.MachineService/Logs", `{"id":"etcd","tail_lines":-1}`)
	if err != nil {
		t.Fatal(err)
	}
	var log []byte
	for _, m := range all {
		log = append(log, m.(*common.Data).Bytes...)
	}
	if len(log) > 5<<18 || len(log) < 1<<20-200 || string(log[:100]) != line {
		t.Errorf("%d bytes are kept, beginning %q", len(log), log[:20])
	}
}

func TestDmesgHasFacilityAndTime(t *testing.T) {
	w := newWorld(t)
	all, err := callByName(t, startHost(t, w, controlPlaneOptions(w)), 10*time.Second, "machine.MachineService/Dmesg", "")
	if err != nil || len(all) != 2 {
		t.Fatalf("%d messages, %v", len(all), err)
	}
	if !regexp.MustCompile(`^user: warning: \[\d{4}-\d\d-\d\dT[\d:.]+Z\]: \[talos\] task loadConfig \(1/1\): done\n$`).Match(all[1].(*common.Data).Bytes) {
		t.Errorf("%q", all[1].(*common.Data).Bytes)
	}
}

func TestCopyIsATarOfTheDirectory(t *testing.T) {
	w := newWorld(t)
	all, err := callByName(t, startHost(t, w, controlPlaneOptions(w)), 10*time.Second, "machine.MachineService/Copy", `{"root_path":"/etc/kubernetes"}`)
	if err != nil {
		t.Fatal(err)
	}

	var packed bytes.Buffer
	for _, m := range all {
		packed.Write(m.(*common.Data).Bytes)
	}
	zip, err := gzip.NewReader(&packed)
	if err != nil {
		t.Fatal(err)
	}

	var names []string
	for archive := tar.NewReader(zip); ; {
		head, err := archive.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, head.Name)
	}

	if want := []string{".", "bootstrap-kubeconfig", "kubeconfig-kubelet", "kubelet.yaml", "pki", "pki/ca.crt"}; !slices.Equal(names, want) {
		t.Errorf("%q, want %q", names, want)
	}
}

func TestListFindsFilesBehindLinksAndOfAType(t *testing.T) {
	w := newWorld(t)
	conn := startHost(t, w, controlPlaneOptions(w))
	for _, c := range []struct{ reason, request, first string }{
		{"a link is not followed at the end", `{"root":"/bin"}`, "/bin"},
		{"a link on the way is", `{"root":"/bin/init"}`, "/bin/init"},
		{"only links", `{"root":"/","types":["SYMLINK"]}`, "/bin"},
		{"the machine's UUID is readable", `{"root":"/sys/class/dmi/id/product_uuid"}`, "/sys/class/dmi/id/product_uuid"},
	} {
		all, err := callByName(t, conn, 10*time.Second, "machine.MachineService/List", c.request)
		if err != nil || len(all) == 0 || all[0].(*machine.FileInfo).Name != c.first {
			t.Errorf("%s: %v, %v", c.reason, all, err)
		}
	}
}

func TestMaintenanceHasNoFeaturesAndNoImageStore(t *testing.T) {
	w := newWorld(t)
	o := controlPlaneOptions(w)
	o.Maintenance, o.Services, o.Pods = constant(true), nil, nil
	conn := startHost(t, w, o)
	v, err := callByName(t, conn, 10*time.Second, "machine.MachineService/Version", "")
	if err != nil || v[0].(*machine.VersionResponse).Messages[0].Features != nil {
		t.Errorf("version %v, %v", v, err)
	}
	if _, err := callByName(t, conn, 50*time.Millisecond, "machine.MachineService/ImageList", `{"namespace":"NS_SYSTEM"}`); status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("image list: %v, want no answer", err)
	}
}

func TestWipeEmptiesDataDiskAndRejectsSystemDisk(t *testing.T) {
	w := newWorld(t)
	o := controlPlaneOptions(w)
	conn := startHost(t, w, o)
	spare := o.Machine.Disk("nvme1n1")
	if _, err := spare.WriteAt([]byte("data"), 5<<30); err != nil {
		t.Fatal(err)
	}
	if _, err := callByName(t, conn, 10*time.Second, "storage.StorageService/BlockDeviceWipe", `{"devices":[{"device":"nvme0n1"}]}`); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("system disk: %v", err)
	}
	if _, err := callByName(t, conn, 10*time.Second, "storage.StorageService/BlockDeviceWipe", `{"devices":[{"device":"nvme1n1","method":"ZEROES"}]}`); err != nil {
		t.Error(err)
	}
	if spare.MemoryUsed() != 0 {
		t.Errorf("%d bytes are left", spare.MemoryUsed())
	}
}

func TestAPulledImageIsThereUntilItIsRemoved(t *testing.T) {
	w := newWorld(t)
	o := controlPlaneOptions(w)
	h := host.New(o)
	conn := startHost(t, w, o)
	if name, _ := h.FindPulledImage(&common.ContainerdInstance{Namespace: common.ContainerdNamespace_NS_SYSTEM}, "ghcr.io/siderolabs/installer:v1.14.1"); name != "" {
		t.Error("an image nobody pulled")
	}
	request := `{"containerd":{"driver":"CRI","namespace":"NS_SYSTEM"},"image_ref":"ghcr.io/siderolabs/installer:v1.14.1"}`
	for _, step := range []struct {
		method string
		want   codes.Code
	}{{"Remove", codes.NotFound}, {"Pull", codes.OK}, {"Remove", codes.OK}, {"Remove", codes.NotFound}} {
		if _, err := callByName(t, conn, 10*time.Second, "machine.ImageService/"+step.method, request); status.Code(err) != step.want {
			t.Errorf("%s: %v, want %v", step.method, err, step.want)
		}
	}
}
