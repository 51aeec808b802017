# A patch for the StatefulSet in kubernetes.yaml, which restores a backup. See
# gossip/docs/deployment.md. The image of kv has no shell, so another container receives the file.
spec:
  template:
    spec:
      initContainers:
        - name: upload
          image: docker.io/library/busybox:1.37
          command: [sh, -c, "until [ -e /restore/kv.backup ]; do sleep 2; done"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: restore, mountPath: /restore}
      containers:
        - name: kv
          env:
            - {name: KV_RESTORE, value: /restore/kv.backup}
          volumeMounts:
            - {name: restore, mountPath: /restore, readOnly: true}
      volumes:
        - {name: restore, emptyDir: {}}
