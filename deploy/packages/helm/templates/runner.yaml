{{- if include "project-image" . }}
{{- $pods := dict "root" . "component" "runner" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "name" . }}-runner
  labels: {{ include "chart-labels" . | nindent 4 }}
    app.kubernetes.io/component: runner
spec:
  replicas: {{ .Values.replicas.runner }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: {{ include "labels" . | nindent 6 }}
      app.kubernetes.io/component: runner
  template:
    metadata:
      labels: {{ include "labels" . | nindent 8 }}
        app.kubernetes.io/component: runner
      {{- with .Values.podAnnotations }}
      annotations: {{ toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "pod-place" . | nindent 6 }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Tools finish their running calls.
      terminationGracePeriodSeconds: 600
      securityContext: {{ include "pod-security" . | nindent 8 }}
      topologySpreadConstraints: {{ include "spread" $pods | nindent 8 }}
      containers:
        - name: runner
          image: {{ .Values.project.image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [service, runner]
          {{- with .Values.project.secret }}
          envFrom:
            - secretRef: { name: {{ . }} }
          {{- end }}
          env:
            - { name: CONTROL_PLANE_NATS_URL, value: {{ include "broker-url" . | quote }} }
            - { name: CONTROL_PLANE_NATS_PASSWORD_FILE, value: /run/broker/worker.password }
            {{- if .Values.broker.tlsSecret }}
            - { name: CONTROL_PLANE_NATS_CA_FILE, value: /run/broker-ca/ca.crt }
            {{- end }}
            - { name: CONTROL_PLANE_CREDENTIALS_KEY_FILE, value: /run/credentials/credentials.key }
            {{- include "project-variables" . | nindent 12 }}
            {{- include "proxy-variables" . | nindent 12 }}
          resources: {{ toYaml .Values.resources.runner | nindent 12 }}
          # Tools and functions install their dependencies, so the file system is writable.
          securityContext: {{ omit (include "container-security" . | fromYaml) "readOnlyRootFilesystem" | toYaml | nindent 12 }}
          volumeMounts:
            - { name: broker, mountPath: /run/broker, readOnly: true }
            - { name: credentials, mountPath: /run/credentials, readOnly: true }
            {{- if .Values.broker.tlsSecret }}
            - { name: broker-ca, mountPath: /run/broker-ca, readOnly: true }
            {{- end }}
      volumes:
        - name: broker
          secret:
            secretName: {{ .Values.broker.secret }}
            defaultMode: 0440
            items:
              - { key: worker.password, path: worker.password }
        {{- include "credentials-volume" . | nindent 8 }}
        {{- if .Values.broker.tlsSecret }}
        {{- include "broker-ca-volume" . | nindent 8 }}
        {{- end }}
{{- include "disruption-budget" $pods }}
{{- end }}
