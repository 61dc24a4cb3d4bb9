# A web server behind a Hetzner load balancer, with its page on a Hetzner volume.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: hello
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Gi # Hetzner's minimum
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
spec:
  replicas: 1
  strategy:
    type: Recreate # a volume attaches to one server at a time
  selector:
    matchLabels:
      app: hello
  template:
    metadata:
      labels:
        app: hello
    spec:
      securityContext: # meets the "restricted" Pod Security Standard
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 5 # httpd ignores SIGTERM as process 1
      containers:
        - name: hello
          image: docker.io/library/busybox:1.37
          command:
            - sh
            - -ec
            - | # each start adds a line, so the page shows that the volume persists
              echo "Hello from $HOSTNAME, started $(date)" >> /data/index.html
              exec httpd -f -p 8080 -h /data
          ports:
            - containerPort: 8080
          readinessProbe:
            httpGet:
              port: 8080
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: hello
---
apiVersion: v1
kind: Service
metadata:
  name: hello
spec:
  type: LoadBalancer
  selector:
    app: hello
  ports:
    - port: 80
      targetPort: 8080
