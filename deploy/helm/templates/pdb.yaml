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
  {{- if include "holdfast.hasGuard" . }}
  # The guard counts as one more pod. While it is not ready, no ready pod can be evicted.
  # Without AlwaysAllow, it would block the drain of a machine whose storage pod has just left.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [holdfast, holdfast-guard]}
  {{- else }}
  selector:
    matchLabels: {{- include "holdfast.selector" . | nindent 6 }}
  {{- end }}
{{- end }}
