package host

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/blang/semver/v4"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
)

// imageStore holds containerd's images by namespace. They last one boot here; a real node keeps them on EPHEMERAL.
type imageStore struct {
	host       *Host
	refPattern *regexp.Regexp

	mu          sync.Mutex
	byNamespace map[namespaceKey][]storedImage
	tags        map[string]string // tagged references by digest reference; a registry accepts both
}

// namespaceKey is a namespace in one of the two containerd instances: Talos' own (CONTAINERD) or the pods' (CRI), whose system
// namespace also holds the images of etcd, the kubelet and installers.
type namespaceKey struct {
	driver    common.ContainerDriver
	namespace common.ContainerdNamespace
}

func namespaceKeyOf(c *common.ContainerdInstance) namespaceKey {
	return namespaceKey{c.GetDriver(), c.GetNamespace()}
}

type storedImage struct {
	name      string
	createdAt time.Time
	content   *installerimage.Image // nil: the image is known by its name alone
	imported  bool                  // it has no digest reference until it is pulled
}

func newImageStore(h *Host) *imageStore {
	return &imageStore{
		host: h, byNamespace: map[namespaceKey][]storedImage{}, tags: map[string]string{},
		// the relevant part of the grammar of github.com/distribution/reference
		refPattern: regexp.MustCompile(`^[a-z0-9]+([._-][a-z0-9]+)*(:[0-9]+)?(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*(:[\w][\w.-]{0,127})?(@sha256:[0-9a-f]{64})?$`),
	}
}

// PullContent returns the content of an image that the node has or can download, or nil if it is known by its name alone.
func (h *Host) PullContent(ctx context.Context, c *common.ContainerdInstance, ref string) (*installerimage.Image, error) {
	ns, ref := namespaceKeyOf(c), normalizeRef(ref)
	image := h.images.find(ns, ref)
	if image.content == nil && h.options.DownloadImage != nil {
		content, err := h.options.DownloadImage(ctx, ref)
		if err != nil {
			return nil, err
		}
		image = storedImage{name: ref, createdAt: time.Now(), content: content}
	}
	if image.content != nil {
		image.imported = false
		h.images.put(ns, image)
	}
	return image.content, nil
}

// ForgetContent makes the next pull of an image ask its registry, even if the node has the image.
func (h *Host) ForgetContent(c *common.ContainerdInstance, ref string) {
	ns, ref := namespaceKeyOf(c), normalizeRef(ref)
	h.images.mu.Lock()
	defer h.images.mu.Unlock()
	h.images.byNamespace[ns] = slices.DeleteFunc(h.images.byNamespace[ns], func(m storedImage) bool { return m.name == ref && m.content != nil })
}

// normalizeRef completes a reference like ParseDockerRef of github.com/distribution/reference.
func normalizeRef(ref string) string {
	switch host, _, ok := strings.Cut(ref, "/"); {
	case !ok:
		ref = "docker.io/library/" + ref
	case !strings.ContainsAny(host, ".:") && host != "localhost":
		ref = "docker.io/" + ref
	}
	name, digest, pinned := strings.Cut(ref, "@")
	repository, _, tagged := splitTag(name)
	switch {
	case pinned:
		return repository + "@" + digest
	case !tagged:
		return ref + ":latest"
	}
	return ref
}

// pullImage implements the pulls of both ImageService and MachineService. It returns the image's digest reference.
func (h *Host) pullImage(ctx context.Context, c *common.ContainerdInstance, ref string) (string, error) {
	if !h.images.refPattern.MatchString(ref) {
		return "", status.Errorf(codes.Unknown, "failed to parse image reference %q: invalid reference format", ref)
	}
	content, err := h.PullContent(ctx, c, ref)
	if err != nil {
		return "", err
	}
	if content != nil {
		return storedImage{name: normalizeRef(ref), content: content}.digestRef(), nil
	}
	return storedImage{name: ref}.digestRef(), h.pullByName(namespaceKeyOf(c), ref)
}

func (h *Host) pullByName(ns namespaceKey, ref string) error {
	store := h.images
	exists := h.options.ImageExists
	if exists == nil {
		exists = func(ref string) bool { return !strings.Contains(ref, "nosuch") && !strings.HasSuffix(ref, ":v9.9.9") }
	}
	if !exists(ref) {
		return status.Errorf(codes.NotFound, "error pulling image: 1 error(s) occurred:\n\tfailed to pull image %q: "+
			"failed to resolve reference %q: %s: not found", ref, ref, ref)
	}
	store.pruneUnused(ns)
	store.mu.Lock()
	defer store.mu.Unlock()
	if tagged := store.tags[ref]; tagged != "" {
		ref = tagged
	}
	store.tags[storedImage{name: ref}.digestRef()] = ref
	if !slices.ContainsFunc(store.byNamespace[ns], func(m storedImage) bool { return m.name == ref }) {
		store.byNamespace[ns] = append(store.byNamespace[ns], storedImage{name: ref, createdAt: time.Now()})
	}
	return nil
}

// pruneUnused deletes Talos' own unused images, as Talos does every 15 minutes.
func (s *imageStore) pruneUnused(ns namespaceKey) {
	if s.host.options.UnusedImageTTL == 0 || ns.namespace != common.ContainerdNamespace_NS_SYSTEM {
		return
	}
	used := s.host.imagesInUse(ns)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byNamespace[ns] = slices.DeleteFunc(s.byNamespace[ns], func(m storedImage) bool {
		return time.Since(m.createdAt) > s.host.options.UnusedImageTTL && !slices.Contains(used, m.name)
	})
}

// FindPulledImage returns the name and content of an image in a namespace, or "". It accepts that name or the image's digest
// reference.
func (h *Host) FindPulledImage(c *common.ContainerdInstance, ref string) (string, *installerimage.Image) {
	image := h.images.find(namespaceKeyOf(c), ref)
	return image.name, image.content
}

func (s *imageStore) find(ns namespaceKey, ref string) storedImage {
	s.pruneUnused(ns)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.byNamespace[ns] {
		if m.name == ref || !m.imported && m.digestRef() == ref {
			return m
		}
	}
	return storedImage{}
}

// listImages returns the pulled and the running images, each by tag and by digest.
func (h *Host) listImages(ns namespaceKey) []storedImage {
	h.images.pruneUnused(ns)
	h.images.mu.Lock()
	all := slices.Clone(h.images.byNamespace[ns])
	h.images.mu.Unlock()
	for _, ref := range h.imagesInUse(ns) {
		if !slices.ContainsFunc(all, func(m storedImage) bool { return m.name == ref }) {
			all = append(all, storedImage{name: ref, createdAt: h.options.BootedAt})
		}
	}
	for _, m := range slices.Clone(all) {
		if _, _, tagged := splitTag(m.name); tagged && !m.imported {
			all = append(all, storedImage{name: m.digestRef(), createdAt: m.createdAt})
		}
	}
	slices.SortFunc(all, func(a, b storedImage) int { return strings.Compare(a.name, b.name) })
	return all
}

func (h *Host) imagesInUse(ns namespaceKey) []string {
	var all []string
	switch ns {
	case namespaceKey{common.ContainerDriver_CRI, common.ContainerdNamespace_NS_SYSTEM}:
		for _, p := range callOrZero(h.options.Services) {
			if p.Image != "" {
				all = append(all, p.Image)
			}
		}
	case namespaceKey{common.ContainerDriver_CRI, common.ContainerdNamespace_NS_CRI}:
		for _, p := range callOrZero(h.options.Pods) {
			for _, c := range p.Containers {
				all = append(all, c.Image)
			}
		}
	}
	return all
}

func splitTag(ref string) (repository, tag string, tagged bool) {
	i := strings.LastIndexByte(ref, ':')
	if i < 0 || strings.Contains(ref, "@") || strings.Contains(ref[i:], "/") {
		return ref, "", false
	}
	return ref[:i], ref[i+1:], true
}

// contentDigest returns the same digest for both references of an image.
func (i storedImage) contentDigest() string {
	if i.content != nil {
		return i.content.Digest
	}
	if _, sum, ok := strings.Cut(i.name, "@"); ok {
		return sum
	}
	return "sha256:" + hashNames(i.name)
}

// digestRef returns the image's reference with the digest instead of the tag.
func (i storedImage) digestRef() string {
	if strings.Contains(i.name, "@") {
		return i.name
	}
	repository, _, _ := splitTag(i.name)
	return repository + "@" + i.contentDigest()
}

// ImageList is the legacy way to list images. Without a disk containerd has no image store, and the call blocks.
func (h *Host) ImageList(r *machine.ImageListRequest, s grpc.ServerStreamingServer[machine.ImageListResponse]) error {
	if r.Namespace == common.ContainerdNamespace_NS_UNKNOWN {
		return status.Errorf(codes.InvalidArgument, "invalid namespace %s", r.Namespace)
	}
	if callOrZero(h.options.Maintenance) {
		<-s.Context().Done()
		return status.FromContextError(s.Context().Err()).Err()
	}
	for _, m := range h.listImages(namespaceKey{common.ContainerDriver_CRI, r.Namespace}) {
		if err := s.Send(&machine.ImageListResponse{Name: m.name, Digest: m.contentDigest(), Size: 30 << 20, CreatedAt: timestamppb.New(m.createdAt)}); err != nil {
			return err
		}
	}
	return nil
}

// ImagePull is the legacy way to pull an image.
func (h *Host) ImagePull(ctx context.Context, r *machine.ImagePullRequest) (*machine.ImagePullResponse, error) {
	if _, err := h.pullImage(ctx, &common.ContainerdInstance{Driver: common.ContainerDriver_CRI, Namespace: r.Namespace}, r.Reference); err != nil {
		return nil, err
	}
	return &machine.ImagePullResponse{Messages: []*machine.ImagePull{{}}}, nil
}

type imageService struct {
	machine.UnimplementedImageServiceServer
	host *Host
}

// checkSupported returns Unimplemented before Talos 1.13, which added the service.
func (i imageService) checkSupported() error {
	if v, err := semver.ParseTolerant(i.host.options.Version); err == nil && v.Minor < 13 {
		return status.Error(codes.Unimplemented, "unknown service machine.ImageService")
	}
	return nil
}

func checkNamespace(c *common.ContainerdInstance) error {
	if c.GetNamespace() == common.ContainerdNamespace_NS_UNKNOWN {
		return status.Errorf(codes.InvalidArgument, "invalid containerd namespace %s", c.GetNamespace())
	}
	return nil
}

// List sends the images of a namespace.
func (i imageService) List(r *machine.ImageServiceListRequest, s grpc.ServerStreamingServer[machine.ImageServiceListResponse]) error {
	if err := checkNamespace(r.Containerd); err != nil {
		return err
	}
	for _, m := range i.host.listImages(namespaceKeyOf(r.Containerd)) {
		err := s.Send(&machine.ImageServiceListResponse{
			Name: m.name, Digest: m.contentDigest(), Size: 30 << 20, CreatedAt: timestamppb.New(m.createdAt),
			Labels: map[string]string{"io.cri-containerd.image": "managed"},
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Pull sends the progress of one layer and then the image's name by digest.
func (i imageService) Pull(r *machine.ImageServicePullRequest, s grpc.ServerStreamingServer[machine.ImageServicePullResponse]) error {
	if err := i.checkSupported(); err != nil {
		return err
	}
	if err := checkNamespace(r.Containerd); err != nil {
		return err
	}
	name, err := i.host.pullImage(s.Context(), r.Containerd, r.ImageRef)
	if err != nil {
		return err
	}

	for _, state := range []machine.ImageServicePullLayerProgress_Status{
		machine.ImageServicePullLayerProgress_DOWNLOAD_COMPLETE, machine.ImageServicePullLayerProgress_EXTRACT_COMPLETE,
	} {
		err := s.Send(&machine.ImageServicePullResponse{Response: &machine.ImageServicePullResponse_PullProgress{
			PullProgress: &machine.ImageServicePullProgress{
				LayerId:  hashNames("layer", r.ImageRef)[:12],
				Progress: &machine.ImageServicePullLayerProgress{Status: state, Elapsed: durationpb.New(0)},
			},
		}})
		if err != nil {
			return err
		}
	}

	return s.Send(&machine.ImageServicePullResponse{Response: &machine.ImageServicePullResponse_Name{Name: name}})
}

func (i imageService) Remove(_ context.Context, r *machine.ImageServiceRemoveRequest) (*emptypb.Empty, error) {
	if err := checkNamespace(r.Containerd); err != nil {
		return nil, err
	}
	name, _ := i.host.FindPulledImage(r.Containerd, r.ImageRef)
	if name == "" {
		return nil, status.Errorf(codes.NotFound, "image %s not found", r.ImageRef)
	}
	store := i.host.images
	store.mu.Lock()
	defer store.mu.Unlock()
	store.byNamespace[namespaceKeyOf(r.Containerd)] = slices.DeleteFunc(store.byNamespace[namespaceKeyOf(r.Containerd)], func(m storedImage) bool { return m.name == name })
	return &emptypb.Empty{}, nil
}

// Verify always reports that no rule matched. A node has no rules unless its config adds some.
func (imageService) Verify(context.Context, *machine.ImageServiceVerifyRequest) (*machine.ImageServiceVerifyResponse, error) {
	return &machine.ImageServiceVerifyResponse{Message: "no matched rule"}, nil
}
