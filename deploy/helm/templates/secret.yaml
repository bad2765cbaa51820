{{- include "holdfast.values" . }}
{{- include "holdfast.check" . }}
{{- $there := lookup "v1" "Secret" .Release.Namespace (include "holdfast.secret" .) }}
{{- if .Values.existingSecret }}
{{- range $key := list "cluster.secret" "credentials" "metrics.token" }}
{{- if and $there (not (hasKey (default dict $there.data) $key)) }}{{ fail (printf "existingSecret: the Secret %s lacks the key %s" $.Values.existingSecret $key) }}{{ end }}
{{- end }}
{{- else }}
{{- if not $there }}
{{- if not (include "holdfast.online" .) }}
{{- fail (printf "existingSecret is not set: without access to Kubernetes, as in \"helm template\", the chart would generate new secrets, which could replace the secrets of a running installation. Create a Secret and set existingSecret (docs/start/kubernetes.md). If the Secret %s exists, copy it to another name instead. For a preview, use --dry-run=server" .Release.Name) }}
{{- else if .Release.IsUpgrade }}
{{- fail (printf "the Secret %s does not exist, and new secrets would not match the stored data: restore it from your backup, or set existingSecret" .Release.Name) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations:
    # Without this Secret, data encrypted with server-managed keys cannot be recovered.
    helm.sh/resource-policy: keep
# Kubernetes rejects the other secrets in the output of a dry run, or of an older chart.
immutable: true
data:
{{- if $there }}
  {{- toYaml $there.data | nindent 2 }}
{{- else }}
  cluster.secret: {{ randBytes 32 | b64enc }}
  credentials: {{ printf "HOLDFAST_ROOT_USER=holdfast-root\nHOLDFAST_ROOT_PASSWORD=%s\n" (randAlphaNum 40) | b64enc }}
  metrics.token: {{ randAlphaNum 40 | b64enc }}
{{- end }}
{{- end }}
