# Creates the streams, or upgrades those of an earlier version. Jobs are immutable, so each release of the chart has its
# own.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "name" . }}-install-{{ .Release.Revision }}
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  # The broker may still be starting.
  backoffLimit: 20
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{ include "labels" . | nindent 8 }}
        app.kubernetes.io/component: install
    spec:
      {{- include "pod-place" . | nindent 6 }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      restartPolicy: OnFailure
      securityContext: {{ include "pod-security" . | nindent 8 }}
      containers:
        - name: install
          image: {{ include "image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - install
            - --nats-url={{ include "broker-url" . }}
            - --nats-password-file=/run/broker/installer.password
            {{- if .Values.broker.tlsSecret }}
            - --nats-ca=/run/broker-ca/ca.crt
            {{- end }}
            - --streams={{ .Values.broker.streams }}
            - --durability={{ .Values.broker.durability }}
            {{- if .Values.broker.enabled }}
            - --replicas={{ .Values.broker.servers }}
            {{- end }}
            {{- with .Values.storage.location }}
            - {{ printf "--storage=%s" . | quote }}
            - --storage-key=/run/storage/key
            - --storage-credentials={{ ternary "off" "/run/storage/credentials" (empty $.Values.storage.credentialsSecret) }}
          # The bucket may need the proxy or the `AWS_*` variables of the services.
          {{- with $.Values.settings }}
          env:
            {{- range $name, $value := . }}
            - { name: {{ $name }}, value: {{ include "scalar" $value | quote }} }
            {{- end }}
          {{- end }}
            {{- end }}
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext: {{ include "container-security" . | nindent 12 }}
          volumeMounts:
            - { name: broker, mountPath: /run/broker, readOnly: true }
            {{- if $.Values.storage.location }}
            - { name: storage, mountPath: /run/storage, readOnly: true }
            {{- end }}
            {{- if .Values.broker.tlsSecret }}
            - { name: broker-ca, mountPath: /run/broker-ca, readOnly: true }
            {{- end }}
      volumes:
        {{- if $.Values.storage.location }}
        {{- include "storage-volume" $ | nindent 8 }}
        {{- end }}
        - name: broker
          secret:
            secretName: {{ .Values.broker.secret }}
            defaultMode: 0440
            items:
              - { key: installer.password, path: installer.password }
              {{- if .Values.storage.location }}
              - { key: archiver.password, path: archiver.password }
              {{- end }}
        {{- if .Values.broker.tlsSecret }}
        {{- include "broker-ca-volume" . | nindent 8 }}
        {{- end }}
