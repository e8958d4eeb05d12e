# A Kubernetes pod that joins a mesh without privileges; see docs/guides/userspace.md. The secret has an ephemeral token.
apiVersion: v1
kind: Pod
metadata:
  name: app
spec:
  securityContext: {runAsUser: 1000, runAsNonRoot: true}
  initContainers:
    - name: mesh
      image: smegmesh
      restartPolicy: Always  # This makes it a sidecar, from Kubernetes 1.29 on.
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      env:
        - {name: SMEG_BACKEND, value: netstack}
        - {name: SMEG_SOCKS_USERS, value: any}
        - {name: SMEG_PUBLISH, value: "8000"}
        - {name: SMEG_STATE_DIR, value: /mesh/state}
        - {name: SMEG_RUNTIME_DIR, value: /mesh/run}
        - {name: SMEG_TOKEN, valueFrom: {secretKeyRef: {name: smegmesh, key: token}}}
      volumeMounts:
        - {name: mesh, mountPath: /mesh}
  containers:
    - name: app
      image: your-app
      env:
        - {name: http_proxy, value: "http://127.0.0.1:1080"}
        - {name: https_proxy, value: "http://127.0.0.1:1080"}
  volumes:
    - {name: mesh, emptyDir: {}}
