talosVersion: v1.13.9
maxPods: 200
