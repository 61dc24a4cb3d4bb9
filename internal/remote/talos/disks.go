package talos

import (
	"context"
	"io"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/meta"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// RunsBootConfig reports whether the node still runs the machine config that it booted with. Talos creates the "persistent"
// resource only once another config is applied (AcquireController).
func (n *Node) RunsBootConfig(ctx context.Context) (bool, error) {
	_, err := n.getConfig(ctx, config.PersistentID)
	if state.IsNotFoundError(err) {
		return true, nil
	}
	return false, n.wrapError("machine config", err)
}

// HasTPM reports whether the node has a TPM, which can hold disk keys.
func (n *Node) HasTPM(ctx context.Context) (bool, error) {
	file, err := n.c.Read(ctx, "/sys/class/tpm/tpm0/tpm_version_major")
	if err == nil {
		defer file.Close()
		_, err = io.ReadAll(file)
	}
	if IsRejectedByNode(err) || status.Code(findStatusError(err)) == codes.NotFound { // there is no such file
		return false, nil
	}
	return err == nil, n.wrapError("TPM", err)
}

// WriteConfigCode stores a one-time code in META. The node sends it the next time that it downloads an initial machine config.
func (n *Node) WriteConfigCode(ctx context.Context, code string) error {
	return n.wrapError("write META", n.c.MetaWrite(ctx, meta.DownloadURLCode, []byte(code)))
}
