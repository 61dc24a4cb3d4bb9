kind: Server
name: cp-1
cluster: prod
role: controlplane
privateIP: 10.0.0.2
installDisk: rule:smallest,transport=nvme
---
kind: Server
name: worker-1
cluster: prod
role: worker
privateIP: 10.0.0.3
installDisk: rule:smallest,transport=nvme
