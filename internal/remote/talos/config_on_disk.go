package talos

import (
	"context"
	"io"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// configPath is where ApplyConfiguration stores the config for the next boot, before Talos 1.10.
const configPath = "/system/state/config.yaml"

// readConfigOnDisk returns the next boot's config of a node without the "persistent" resource. From Talos 1.10 on, such a node
// still runs the config that it booted with. Earlier versions never have the resource, and keep STATE mounted.
func (n *Node) readConfigOnDisk(ctx context.Context, running []byte) ([]byte, error) {
	version, err := n.Version(ctx)
	if err != nil {
		return nil, err
	}
	if contract, parseErr := config.ParseContractFromVersion(version.Tag); parseErr != nil || contract.Greater(config.TalosVersion1_9) {
		return running, nil //nolint:nilerr // a build without a version is a new one
	}

	file, err := n.c.Read(ctx, configPath)
	if err != nil {
		return nil, n.wrapError("machine config on the disk", err)
	}
	defer file.Close()
	text, err := io.ReadAll(file)
	switch {
	case status.Code(findStatusError(err)) == codes.NotFound: // not written yet
		return running, nil
	case err == nil && len(text) == 0: // it is being written
		err = io.ErrUnexpectedEOF
	}
	return text, n.wrapError("machine config on the disk", err)
}
