{{- if .Values.route.enabled }}
{{- $route := .Files.Get "http-route.yaml" | fromYaml }}
apiVersion: {{ $route.apiVersion }}
kind: {{ $route.kind }}
metadata:
  name: {{ include "name" . }}
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  parentRefs: {{ required "set route.parentRefs to the gateway" .Values.route.parentRefs | toYaml | nindent 4 }}
  hostnames: {{ required "set route.hostnames to the public host" .Values.route.hostnames | toYaml | nindent 4 }}
  rules:
    {{- range $route.spec.rules }}
    {{- if or $.Values.mcp.enabled (ne (first .backendRefs).name "mcp") }}
    {{- range .backendRefs }}{{ $_ := set . "name" (printf "%s-%s" (include "name" $) .name) }}{{ end }}
    - {{ toYaml . | nindent 6 | trim }}
    {{- end }}
    {{- end }}
{{- end }}
