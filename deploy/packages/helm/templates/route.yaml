{{- if .Values.route.enabled }}
{{- $route := .Files.Get "http-route.yaml" | fromYaml }}
apiVersion: {{ $route.apiVersion }}
kind: {{ $route.kind }}
metadata:
  name: {{ include "name" . }}
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  parentRefs: {{ required "set route.parentRefs to the Gateway object" .Values.route.parentRefs | toYaml | nindent 4 }}
  hostnames: {{ required "set route.hostnames to the public host" .Values.route.hostnames | toYaml | nindent 4 }}
  rules:
    {{- $hasGateway := include "public-url" . }}
    {{- range $route.spec.rules }}
    {{- $backend := first .backendRefs }}
    {{- if and $.Values.mcp.enabled (eq $backend.name "gateway") }}{{ $_ := set $backend "name" "mcp" }}{{ end }}
    {{- if or $hasGateway (ne $backend.name "gateway") }}
    {{- $_ := set $backend "name" (printf "%s-%s" (include "name" $) $backend.name) }}
    - {{ toYaml . | nindent 6 | trim }}
    {{- end }}
    {{- end }}
{{- end }}
