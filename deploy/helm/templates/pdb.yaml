{{- include "holdfast.values" . }}
{{- /* With a single pod, a disruption budget would only block maintenance of its machine. */ -}}
{{- if gt (int .Values.replicas) 1 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "holdfast.selector" . | nindent 6 }}
{{- end }}
