{{- $secrets := dict }}
{{- if not (.Values.keys | default dict).secret }}
{{- $_ := set $secrets (include "keys-secret" .) (dict "checkpoints.pem" (genPrivateKey "ed25519") "storage.key" (randAlphaNum 64)) }}
{{- end }}
{{- if and (include "public-url" .) (not .Values.access.sessionsSecret) }}
{{- $_ := set $secrets (include "sessions-secret" .) (dict "sessions.key" (randAlphaNum 64)) }}
{{- end }}
{{- if and (include "project-image" .) (not .Values.project.credentialsSecret) }}
{{- $_ := set $secrets (include "credentials-secret" .) (dict "credentials.key" (randAlphaNum 64)) }}
{{- end }}
{{- range $name, $keys := $secrets }}
{{- $existing := lookup "v1" "Secret" $.Release.Namespace $name }}
---
# A new key would make what the old one has encrypted unreadable, so the secret is immutable and outlasts the release.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "chart-labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- if $existing }}
  {{- toYaml $existing.data | nindent 2 }}
  {{- else }}
  {{- range $file, $key := $keys }}
  {{ $file }}: {{ b64enc $key }}
  {{- end }}
  {{- end }}
{{- end }}
