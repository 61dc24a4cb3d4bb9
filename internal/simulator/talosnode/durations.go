package talosnode

import "time"

// Durations on a metal node, in simulated time. The recordings were made without firmware, kernel and disks, so these lie
// between the recorded times and those of real servers.
const (
	kernelTime          = 6 * time.Second // kernel and initramfs
	stepTime            = 300 * time.Millisecond
	networkTime         = 3 * time.Second // link and DHCP
	serviceTime         = 700 * time.Millisecond
	healthRetryInterval = time.Second
	healthCheckInterval = 5 * time.Second // while the service is healthy
	ephemeralTime       = 2 * time.Second // finding, formatting and mounting partitions
	pullTime            = 6 * time.Second // the kubelet's image, if it is not on disk

	etcdHealthTime    = 5 * time.Second
	joinRetryInterval = 3 * time.Second
	joinTimeout       = 30 * time.Minute       // how long etcd tries to join
	imagePullTimeout  = 2 * time.Minute        // how long Talos tries to pull a missing image
	unusedImageTTL    = 75 * time.Minute       // Talos removes an unused image at the first cleanup after an hour
	bootTimeout       = 70 * time.Minute       // for all services to come up; then the node reboots
	learnerNameTime   = 300 * time.Millisecond // a learner has no name until it has started
	learnerTime       = 7 * time.Second        // until a learner has caught up
	promoteTimeout    = 10 * time.Minute       // how long Talos tries to promote a learner
	retryInterval     = 500 * time.Millisecond // Talos' controllers retry about twice a second

	podsStartTime         = 8 * time.Second  // static pods whose images are on disk
	podChangeDelay        = 3 * time.Second  // until the kubelet notices a changed static pod
	podsPullTime          = 14 * time.Second // static pods whose images must be pulled
	registerRetryInterval = 2 * time.Second
	defragmentTime        = 200 * time.Millisecond // for a 20 MB database

	quorumPodsDelay   = 14 * time.Second // from quorum loss to unready static pods
	quorumHealthDelay = 34 * time.Second // from quorum loss to an unhealthy etcd

	publishInterval   = 50 * time.Millisecond // minimum between updates of the COSI resources
	discoveryInterval = 5 * time.Second       // until a node notices that others joined or left
	discoveryTTL      = 30 * time.Minute      // until discovery drops a stopped node
	apiStartTime      = 300 * time.Millisecond
	apiGraceTime      = 10 * time.Second
	fatalRebootDelay  = 10 * time.Second
	leaveTime         = 7 * time.Second
	drainTime         = 2 * time.Second
	podsStopTime      = 2 * time.Second
	upgradeTime       = 12 * time.Second
	wipeTime          = 3 * time.Second
)
