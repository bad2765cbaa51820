{{- include "holdfast.values" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations:
    update-strategy: {{ include "holdfast.updateStrategy" . }} # read by the next upgrade
data:
  holdfast.yaml: |
    # Number of nodes that initially form the cluster. Nodes added later join it.
    expect: {{ .Values.replicas }}
    {{- include "holdfast.config" . | nindent 4 }}
  {{- if .Values.bootstrap }}
  bootstrap.yaml: {{ printf "%s\n" ((include "holdfast.bootstrap" . | fromJson).file | toYaml) | quote }}
  {{- end }}
