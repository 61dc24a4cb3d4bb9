package talosnode

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"net"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	boltPageSize     = 4096
	databaseFileSize = 64 << 10 // including free space at the end
)

// buildEtcdDatabase returns an etcd member's database file: a tiny Kubernetes state with the CA certificate that identifies the
// cluster, the member list, and this member's applied index. Sources: go.etcd.io/etcd server/storage/schema,
// server/storage/mvcc.
func (n *node) buildEtcdDatabase(e *etcdCluster, m *etcdMember) []byte {
	var members []boltItem
	var kube string
	var index, term uint64
	n.env.Clusters.withLock(func() {
		e.hasSnapshot = true
		e.advanceIndex(n)
		kube, index, term = e.kubeStateKey, m.appliedIndex(e), e.term
		for _, x := range e.members {
			members = append(members, boltItem{fmt.Appendf(nil, "%016x", x.id), x.encodeRecord()})
		}
	})

	keys := []boltItem{
		mvccItem(index-1, "/registry/configmaps/kube-system/kube-root-ca.crt", append([]byte("k8s\x00\n\x0f\n\x02v1\x12\tConfigMap\x12"), n.kubeRootCA()...)),
		mvccItem(index, "/registry/leases/kube-system/kube-scheduler", []byte("k8s\x00"+n.saveKubeSnapshot(kube, index))),
	}
	consistent := binary.BigEndian.AppendUint64(nil, index)
	data := encodeBoltFile(map[string][]boltItem{
		"key": keys, "members": members, "cluster": {{[]byte("clusterVersion"), []byte(n.etcdVersion()[:3] + ".0")}},
		"meta": {{[]byte("consistent_index"), consistent}, {[]byte("term"), binary.BigEndian.AppendUint64(nil, term)}},
	})
	return append(data, make([]byte, max(0, databaseFileSize-len(data)))...)
}

// kubeRootCA returns the certificate of the cluster's first Kubernetes CA, or nil.
func (n *node) kubeRootCA() []byte {
	if cfg := n.config(); cfg != nil && cfg.K8sAPIServerCAConfig() != nil {
		if all := cfg.K8sAPIServerCAConfig().AcceptedCAs(); len(all) > 0 {
			return all[0].Crt
		}
	}
	return nil
}

// encodeRecord returns the JSON that etcd stores for a member.
func (m *etcdMember) encodeRecord() []byte {
	peers, clients := []string{}, []string{}
	for _, a := range m.peerAddrs {
		peers = append(peers, "https://"+net.JoinHostPort(a, "2380"))
		clients = append(clients, "https://"+net.JoinHostPort(a, "2379"))
	}
	text, _ := json.Marshal(struct { // cannot fail for these types
		ID      uint64   `json:"id"`
		Peers   []string `json:"peerURLs"`
		Learner bool     `json:"isLearner,omitempty"`
		Name    string   `json:"name,omitempty"`
		Clients []string `json:"clientURLs,omitempty"`
	}{m.id, peers, m.learner, m.name, clients})
	return text
}

// mvccItem returns an entry of etcd's key bucket. Its key is the revision and its value an mvccpb.KeyValue.
func mvccItem(revision uint64, key string, value []byte) boltItem {
	name := binary.BigEndian.AppendUint64(nil, revision)
	name = binary.BigEndian.AppendUint64(append(name, '_'), 0)
	kv := protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), []byte(key))
	for _, number := range []protowire.Number{2, 3} { // create and mod revision
		kv = protowire.AppendVarint(protowire.AppendTag(kv, number, protowire.VarintType), revision)
	}
	kv = protowire.AppendVarint(protowire.AppendTag(kv, 4, protowire.VarintType), 1)
	return boltItem{name, protowire.AppendBytes(protowire.AppendTag(kv, 5, protowire.BytesType), value)}
}

type boltItem struct{ key, value []byte }

// encodeBoltFile returns a database in the format of go.etcd.io/bbolt (page.go, meta.go, bucket.go), version 2, little-endian.
// Pages 0 and 1 are meta pages, 2 is the freelist, 3 is the root, and each bucket's pages follow.
func encodeBoltFile(buckets map[string][]boltItem) []byte {
	const (
		leaf, meta, freelist = 0x02, 0x04, 0x10
		magic, version       = 0xED0CDAED, 2
		header, checked      = 16, 56 // sizes of a page header, and of a meta up to its checksum
	)
	le := binary.LittleEndian
	var root []boltItem
	var rest []byte
	for _, name := range []string{"alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease", "members", "members_removed", "meta"} {
		pageID := uint64(4 + len(rest)/boltPageSize)
		root = append(root, boltItem{[]byte(name), le.AppendUint64(le.AppendUint64(nil, pageID), 0)})
		rest = append(rest, encodeBoltLeaf(pageID, 0, buckets[name])...)
	}

	data := make([]byte, 3*boltPageSize)
	data = append(append(data, encodeBoltLeaf(3, 1, root)...), rest...)
	for id, kind := range []uint16{meta, meta, freelist} {
		page := data[id*boltPageSize:]
		le.PutUint64(page, uint64(id))
		le.PutUint16(page[8:], kind)
		if kind != meta {
			continue
		}
		m := page[header:]
		le.PutUint32(m, magic)
		le.PutUint32(m[4:], version)
		le.PutUint32(m[8:], boltPageSize)
		le.PutUint64(m[16:], 3) // the root bucket's page
		le.PutUint64(m[32:], 2) // the freelist's page
		le.PutUint64(m[40:], uint64(len(data)/boltPageSize))
		le.PutUint64(m[48:], uint64(id)) // transaction
		sum := fnv.New64a()
		sum.Write(m[:checked])
		le.PutUint64(m[checked:], sum.Sum64())
	}
	return data
}

// encodeBoltLeaf returns a bucket's leaf page, with overflow pages if needed. itemFlags is 1 if the items are buckets.
func encodeBoltLeaf(id uint64, itemFlags uint32, items []boltItem) []byte {
	const header, element, leaf = 16, 16, 0x02
	slices.SortFunc(items, func(a, b boltItem) int { return bytes.Compare(a.key, b.key) })
	le := binary.LittleEndian
	page := make([]byte, header+element*len(items))
	for i, item := range items {
		offset := header + element*i
		le.PutUint32(page[offset:], itemFlags)
		le.PutUint32(page[offset+4:], uint32(len(page)-offset))
		le.PutUint32(page[offset+8:], uint32(len(item.key)))
		le.PutUint32(page[offset+12:], uint32(len(item.value)))
		page = append(append(page, item.key...), item.value...)
	}

	overflow := (len(page) - 1) / boltPageSize
	page = append(page, make([]byte, (overflow+1)*boltPageSize-len(page))...)
	le.PutUint64(page, id)
	le.PutUint16(page[8:], leaf)
	le.PutUint16(page[10:], uint16(len(items)))
	le.PutUint32(page[12:], uint32(overflow))
	return page
}

// isCompleteDatabase reports whether data contains all pages that its meta page announces.
func isCompleteDatabase(data []byte) bool {
	const pages = 16 + 40
	return len(data) > boltPageSize && strings.HasPrefix(string(data[16:]), "\xed\xda\x0c\xed") &&
		binary.LittleEndian.Uint64(data[pages:])*boltPageSize <= uint64(len(data))
}
