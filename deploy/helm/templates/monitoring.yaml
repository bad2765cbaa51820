{{- include "holdfast.values" . }}
{{- $m := .Values.monitoring }}
{{- if $m.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
    {{- with $m.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "holdfast.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: s3
      scheme: https
      path: /-/metrics
      interval: {{ $m.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ include "holdfast.secret" . }}, key: metrics.token}
      {{- if $m.serviceMonitor.tlsConfig }}
      tlsConfig: {{- toYaml $m.serviceMonitor.tlsConfig | nindent 8 }}
      {{- else if include "holdfast.tlsSecret" . }}
      {{- /* ca.crt is optional, and ACME issuers omit it. Without it, trust the certificate chain itself. */}}
      {{- $stored := lookup "v1" "Secret" .Release.Namespace (include "holdfast.tlsSecret" .) }}
      tlsConfig:
        serverName: {{ include "holdfast.dnsNames" . | fromJsonArray | first | trimPrefix "*." | quote }}
        ca:
          secret: {name: {{ include "holdfast.tlsSecret" . }}, key: {{ if dig "data" "ca.crt" "" $stored }}ca.crt{{ else }}tls.crt{{ end }}}
      {{- else }}
      tlsConfig:
        serverName: {{ include "holdfast.serviceNames" . | fromJsonArray | first | quote }}
        ca:
          configMap: {name: {{ .Release.Name }}-ca, key: ca.pem}
      {{- end }}
      relabelings:
        - {targetLabel: job, replacement: {{ .Release.Name }}}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
{{- if $m.rules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
    {{- with $m.rules.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- .Files.Get "files/alerts.yaml" | replace `job="holdfast"` (printf "job=%q" .Release.Name) | nindent 2 }}
{{- end }}
{{- if $m.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-dashboard
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
    {{- with $m.dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  holdfast.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
