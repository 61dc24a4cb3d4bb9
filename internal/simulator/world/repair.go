package world

// SwapBoard simulates a mainboard replacement, which changes the UUID, serial number and network card but not the disks. It cuts
// the power and leaves the machine off.
func (m *Machine) SwapBoard(uuid string) {
	m.powerMu.Lock()
	defer m.powerMu.Unlock()
	m.cutPower()
	m.UUID, m.Serial = uuid, "R"+m.Serial
	m.MAC = "b4:2e:99" + m.MAC[len("90:1b:0e"):]
}

// SwapAddresses exchanges the public addresses of two machines, like reassigning their Primary IPs. The Cloud allows that only
// while both are off, so it cuts their power and leaves them off.
func (m *Machine) SwapAddresses(other *Machine) {
	for _, each := range []*Machine{m, other} {
		each.powerMu.Lock()
		defer each.powerMu.Unlock()
		each.cutPower()
	}
	m.IPv4, other.IPv4 = other.IPv4, m.IPv4
	m.IPv6Net, other.IPv6Net = other.IPv6Net, m.IPv6Net
}
