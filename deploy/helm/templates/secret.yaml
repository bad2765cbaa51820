{{- include "holdfast.values" . }}
{{- include "holdfast.check" . }}
{{- $there := lookup "v1" "Secret" .Release.Namespace (include "holdfast.secret" .) }}
{{- if .Values.existingSecret }}
{{- range $key := list "cluster.secret" "credentials" "metrics.token" }}
{{- if and $there (not (hasKey (default dict $there.data) $key)) }}{{ fail (printf "existingSecret: the Secret %s lacks the key %s" $.Values.existingSecret $key) }}{{ end }}
{{- end }}
{{- else }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations:
    # Without this Secret, data encrypted with server-managed keys cannot be recovered.
    helm.sh/resource-policy: keep
# Tools that render the chart without cluster access generate new secrets each time. Marking the
# Secret immutable makes Kubernetes reject them.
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
