# Replace each installDisk with a WWID from "talos-manager server show NAME".
kind: Server
name: cp-1
cluster: prod
role: controlplane
privateIP: 10.0.0.2
installDisk: eui.0000000000000001
---
kind: Server
name: worker-1
cluster: prod
role: worker
privateIP: 10.0.0.3
installDisk: eui.0000000000000002
