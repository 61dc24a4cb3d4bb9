package logs

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// DroppedPackets returns how many UDP packets the kernel dropped because they were not read in time. ok is false if the count is
// unavailable. Source: proc_net_udp(5), column drops.
func (r *Receiver) DroppedPackets() (n int64, ok bool) {
	if r.packets == nil {
		return 0, false
	}
	raw, err := r.packets.SyscallConn()
	if err != nil {
		return 0, false
	}
	var stat syscall.Stat_t
	if e := raw.Control(func(fd uintptr) { err = syscall.Fstat(int(fd), &stat) }); e != nil || err != nil {
		return 0, false
	}
	for _, name := range []string{"/proc/self/net/udp", "/proc/self/net/udp6"} {
		if n, ok := readDropCount(name, fmt.Sprint(stat.Ino)); ok {
			return n, true
		}
	}
	return 0, false
}

func readDropCount(procFile, inode string) (int64, bool) {
	f, err := os.Open(procFile)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if columns := strings.Fields(lines.Text()); len(columns) > 12 && columns[9] == inode {
			n, err := strconv.ParseInt(columns[len(columns)-1], 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}
