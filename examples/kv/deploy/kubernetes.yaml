# Three kv daemons on Kubernetes 1.30 or later. See gossip/docs/deployment.md.
# Before you apply this file, set the image below, and create the Secret named kv.

# The daemons find each other through this headless service.
apiVersion: v1
kind: Service
metadata:
  name: kv-peers
  labels:
    app.kubernetes.io/name: kv
spec:
  clusterIP: None
  # A daemon becomes ready by catching up with the others, so it must find them before then.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kv
  ports:
    - name: gossip-tcp
      port: 7946
      targetPort: gossip-tcp
      protocol: TCP
      appProtocol: tcp # keeps a service mesh from guessing the protocol
    - name: gossip-udp
      port: 7946
      targetPort: gossip-udp
      protocol: UDP
---
# Clients use this service, which includes only the daemons that have caught up.
apiVersion: v1
kind: Service
metadata:
  name: kv
  labels:
    app.kubernetes.io/name: kv
spec:
  selector:
    app.kubernetes.io/name: kv
  ports:
    - name: http
      port: 8080
      targetPort: http
      protocol: TCP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
  labels:
    app.kubernetes.io/name: kv
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: kv
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
  labels:
    app.kubernetes.io/name: kv
spec:
  serviceName: kv-peers
  replicas: 3
  # After a full stop, each daemon waits for the others' keys, so all must start together.
  # Rolling updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: kv
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kv
    spec:
      # The service kv would otherwise add variables such as KV_PORT, which look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Covers the preStop hook, 2 seconds for requests in flight, and KV_LEAVE_TIMEOUT.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kv
      containers:
        - name: kv
          image: registry.example.com/kv:1
          env:
            - name: KV_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: KV_BIND
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: KV_JOIN
              value: kv-peers
            # After this time, a restarted daemon that has found no other is ready with the keys on
            # its volume, which may be outdated. Cached DNS answers can list the others' previous
            # addresses for 30 seconds.
            - name: KV_JOIN_TIMEOUT
              value: 60s
            - name: KV_LEAVE_TIMEOUT
              value: 50s
            - name: KV_KEY_FILE
              value: /etc/kv/gossip.key
            - name: KV_ACCESS
              value: /etc/kv/access
            # Only commands under kubectl exec use this token. The daemon runs without it.
            - name: KV_TOKEN
              valueFrom:
                secretKeyRef:
                  name: kv-exec
                  key: token
                  optional: true
            - name: KV_LOG_FORMAT
              value: json
            # About 90% of the memory request, so that Go collects garbage before the pod risks eviction.
            - name: GOMEMLIMIT
              value: 460MiB
          ports:
            - name: http
              containerPort: 8080
              protocol: TCP
            - name: gossip-tcp
              containerPort: 7946
              protocol: TCP
            - name: gossip-udp
              containerPort: 7946
              protocol: UDP
          # /healthz answers while the store is loading, so a large one needs no startup probe.
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            # Keeps serving until the service has stopped sending new connections here.
            preStop:
              sleep:
                seconds: 5
          resources:
            # Every daemon holds all keys in memory. Raise the request and GOMEMLIMIT to fit your data.
            # At the default limit of 5,000 (KV_MAX_WATCHES), watches take about half of this request.
            requests:
              cpu: 100m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: secrets
              mountPath: /etc/kv
              readOnly: true
      volumes:
        - name: secrets
          secret:
            secretName: kv
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 1Gi
