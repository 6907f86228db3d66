{{- define "name" -}}
{{ .Release.Name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "labels" -}}
app.kubernetes.io/name: control-plane
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "chart-labels" -}}
{{ include "labels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* Helm reads numbers in a values file as floats, and would print 1000000 as 1e+06. */}}
{{- define "scalar" -}}
{{- if kindIs "float64" . }}{{ toJson . }}{{ else if not (kindIs "invalid" .) }}{{ . }}{{ end -}}
{{- end }}

{{- define "image" -}}
{{ .Values.image.repository }}:{{ include "scalar" (.Values.image.tag | default .Chart.AppVersion) }}
{{- end }}

{{/*
The domain of the broker's pods. It includes the namespace, so that it resolves in other namespaces too, and
because TLS clients reject a wildcard certificate for a single-label domain.
*/}}
{{- define "broker-domain" -}}
{{ .Values.broker.domain | default (printf "%s-broker.%s.svc" (include "name" .) .Release.Namespace) }}
{{- end }}

{{- define "broker-url" -}}
{{- if .Values.broker.enabled -}}
{{- $scheme := ternary "tls" "nats" (not (empty .Values.broker.tlsSecret)) -}}
{{- $urls := list -}}
{{- range $number := until (int .Values.broker.servers) -}}
{{- $urls = append $urls (printf "%s://%s-broker-%d.%s:4222" $scheme (include "name" $) $number (include "broker-domain" $)) -}}
{{- end -}}
{{ join "," $urls }}
{{- else -}}
{{ required "broker.url is required when this chart does not run the broker" .Values.broker.url }}
{{- end }}
{{- end }}

{{- define "keys-secret" -}}
{{ (.Values.keys | default dict).secret | default (printf "%s-keys" (include "name" .)) }}
{{- end }}

{{/* `helm upgrade --reuse-values` omits the defaults of values that the installed chart does not have. */}}
{{- define "public-url" -}}
{{ (.Values.gateway | default dict).url | default "" }}
{{- end }}

{{- define "project-image" -}}
{{ (.Values.project | default dict).image | default "" }}
{{- end }}

{{- define "sessions-secret" -}}
{{- if .Values.access.sessionsSecret -}}
{{ .Values.access.sessionsSecret }}
{{- else if include "public-url" . -}}
{{ include "name" . }}-sessions
{{- end -}}
{{- end }}

{{- define "credentials-secret" -}}
{{ .Values.project.credentialsSecret | default (printf "%s-credentials" (include "name" .)) }}
{{- end }}

{{- define "project-variables" -}}
- { name: CONTROL_PLANE_PROJECT, value: /project/controlplane.yaml }
- { name: CONTROL_PLANE_WORKSPACE, value: {{ .Values.project.workspace | quote }} }
{{- end }}

{{- define "proxy-variables" -}}
{{- range $name, $value := .Values.settings }}
{{- if hasSuffix "_PROXY" (upper $name) }}
- { name: {{ $name }}, value: {{ $value | quote }} }
{{- end }}
{{- end }}
{{- end }}

{{- define "broker-ca-volume" -}}
- name: broker-ca
  secret:
    secretName: {{ .Values.broker.tlsSecret }}
    defaultMode: 0440
    items:
      - { key: ca.crt, path: ca.crt }
{{- end }}

{{/* Takes the root context as `root`, and the pods' `component`. */}}
{{- define "spread" -}}
- maxSkew: 1
  topologyKey: kubernetes.io/hostname
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels: {{ include "labels" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .component }}
{{- end }}

{{/* Takes the same arguments as `spread`. */}}
{{- define "disruption-budget" -}}
{{- $values := .root.Values }}
{{- if and $values.disruptionBudget.enabled (gt (int (index $values.replicas .component)) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "name" .root }}-{{ .component }}
  labels: {{ include "chart-labels" .root | nindent 4 }}
spec:
  maxUnavailable: {{ $values.disruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{ include "labels" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .component }}
{{- end }}
{{- end }}

{{/* The broker records the paths of these files, so every pod mounts them at /run/storage. */}}
{{- define "storage-volume" -}}
- name: storage
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ include "keys-secret" . }}
          items:
            - { key: storage.key, path: key }
      {{- with .Values.storage.credentialsSecret }}
      - secret:
          name: {{ . }}
      {{- end }}
{{- end }}

{{- define "storage-port" -}}
{{- $location := .Values.storage.location | lower | replace "%3a" ":" | replace "%2f" "/" -}}
{{- $endpoint := regexFind "endpoint=https?://[^/&]+" $location -}}
{{ regexFind ":[0-9]+$" $endpoint | trimPrefix ":" | default (ternary 80 443 (contains "http://" $endpoint)) }}
{{- end }}

{{/* Not empty if the cluster supports `preStop.sleep`. */}}
{{- define "has-sleep-hook" -}}
{{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}true{{ end -}}
{{- end }}

{{- define "pod-security" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{- define "container-security" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}

{{- define "pod-place" -}}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "credentials-volume" -}}
- name: credentials
  secret:
    secretName: {{ include "credentials-secret" . }}
    defaultMode: 0440
    items:
      - { key: credentials.key, path: credentials.key }
{{- end }}
