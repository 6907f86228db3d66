{{- if .Values.broker.enabled }}
{{- $name := printf "%s-broker" (include "name" .) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{ include "chart-labels" . | nindent 4 }}
data:
  reload.sh: {{ .Files.Get "files/reload.sh" | quote }}
  # Users, accounts and certificates are in the file that `controlplane broker-config` wrote.
  server.conf: |
    include "nats-server.conf"
    server_name: $POD_NAME
    http: "0.0.0.0:8222"
    {{- if gt (int .Values.broker.servers) 1 }}
    cluster {
      name: {{ $name }}
      listen: "0.0.0.0:6222"
      # Clients know all servers by name. Advertised pod addresses would not match the certificate.
      no_advertise: true
      routes: [
        {{- range $number := until (int .Values.broker.servers) }}
        "nats-route://{{ $name }}-{{ $number }}.{{ include "broker-domain" $ }}:6222"
        {{- end }}
      ]
      {{- if .Values.broker.tlsSecret }}
      tls {
        cert_file: "/run/tls/tls.crt"
        key_file: "/run/tls/tls.key"
        ca_file: "/run/tls/ca.crt"
        verify: true
      }
      {{- end }}
    }
    {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "chart-labels" . | nindent 4 }}
    app.kubernetes.io/component: broker
spec:
  replicas: {{ .Values.broker.servers }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "labels" . | nindent 6 }}
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels: {{ include "labels" . | nindent 8 }}
        app.kubernetes.io/component: broker
    spec:
      {{- include "pod-place" . | nindent 6 }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      # The reloader signals the server.
      shareProcessNamespace: true
      securityContext: {{ include "pod-security" . | nindent 8 }}
      affinity:
        podAntiAffinity:
          # Two servers on one node would be lost together, and the log with them.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "labels" . | nindent 18 }}
                  app.kubernetes.io/component: broker
      containers:
        - name: nats-server
          image: {{ .Values.broker.image }}
          args: [--config, /run/broker/server.conf, --pid, /run/nats/pid]
          ports:
            - { name: client, containerPort: 4222 }
            - { name: cluster, containerPort: 6222 }
            - { name: monitor, containerPort: 8222 }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: GOGC, value: "200" }
          startupProbe:
            httpGet: { path: "/healthz?js-enabled-only=true", port: monitor }
            periodSeconds: 2
            failureThreshold: 150
          # A server that has caught up with the others is ready. Until then no other one is replaced.
          readinessProbe:
            httpGet: { path: /healthz, port: monitor }
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: "/healthz?js-enabled-only=true", port: monitor }
            periodSeconds: 15
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{ toYaml .Values.broker.resources | nindent 12 }}
          securityContext: {{ include "container-security" . | nindent 12 }}
          volumeMounts:
            - { name: config, mountPath: /run/broker, readOnly: true }
            - { name: log, mountPath: /var/lib/nats }
            {{- if .Values.broker.tlsSecret }}
            - { name: tls, mountPath: /run/tls, readOnly: true }
            {{- end }}
            - { name: pid, mountPath: /run/nats }
        - name: reloader
          image: {{ .Values.broker.image }}
          command: [sh, /run/broker/reload.sh, /run/nats/pid]
          args:
            - /run/broker/nats-server.conf
            {{- if .Values.broker.tlsSecret }}
            - /run/tls/tls.crt
            - /run/tls/tls.key
            - /run/tls/ca.crt
            {{- end }}
          resources:
            requests: { cpu: 5m, memory: 8Mi }
            limits: { memory: 32Mi }
          securityContext: {{ include "container-security" . | nindent 12 }}
          volumeMounts:
            - { name: config, mountPath: /run/broker, readOnly: true }
            - { name: pid, mountPath: /run/nats, readOnly: true }
            {{- if .Values.broker.tlsSecret }}
            - { name: tls, mountPath: /run/tls, readOnly: true }
            {{- end }}
      volumes:
        - name: pid
          emptyDir: {}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: { name: {{ $name }} }
              - secret:
                  name: {{ .Values.broker.secret }}
                  items:
                    - { key: nats-server.conf, path: nats-server.conf }
        {{- if .Values.broker.tlsSecret }}
        - name: tls
          secret: { secretName: {{ .Values.broker.tlsSecret }}, defaultMode: 0440 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: log
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.broker.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ include "scalar" .Values.broker.storage.size | quote }} }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "chart-labels" . | nindent 4 }}
    app.kubernetes.io/component: broker
spec:
  clusterIP: None
  # Servers find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{ include "labels" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - { name: client, port: 4222 }
    - { name: cluster, port: 6222 }
    - { name: monitor, port: 8222 }
{{- if and .Values.disruptionBudget.enabled (gt (int .Values.broker.servers) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  # With two of three away, nothing can be stored.
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "labels" . | nindent 6 }}
      app.kubernetes.io/component: broker
{{- end }}
{{- end }}
