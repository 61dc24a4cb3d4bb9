package world

// SwapBoard is what a technician does: the power is cut, and the machine stays off with another mainboard, which brings
// its own UUID, serial number and network card. The disks stay.
func (m *Machine) SwapBoard(uuid string) {
	m.power.Lock()
	defer m.power.Unlock()
	m.powerCut()
	m.UUID, m.Serial = uuid, "R"+m.Serial
	m.MAC = "b4:2e:99" + m.MAC[len("90:1b:0e"):]
}

// SwapAddresses gives each of two machines the public addresses of the other, as assigning their Primary IPs does. The Cloud
// allows that only while both are off: they lose their power and stay off.
func (m *Machine) SwapAddresses(other *Machine) {
	for _, each := range []*Machine{m, other} {
		each.power.Lock()
		defer each.power.Unlock()
		each.powerCut()
	}
	m.IPv4, other.IPv4 = other.IPv4, m.IPv4
	m.IPv6Net, other.IPv6Net = other.IPv6Net, m.IPv6Net
}
