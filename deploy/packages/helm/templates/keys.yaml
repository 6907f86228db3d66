{{- if not (.Values.keys | default dict).secret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace (include "keys-secret" .) }}
# New keys would make the backup unreadable, so the secret is immutable and outlasts the release.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "keys-secret" . }}
  labels: {{ include "chart-labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- if $existing }}
  {{- toYaml $existing.data | nindent 2 }}
  {{- else }}
  checkpoints.pem: {{ genPrivateKey "ed25519" | b64enc }}
  storage.key: {{ randAlphaNum 64 | b64enc }}
  {{- end }}
{{- end }}
