{{- include "holdfast.values" . }}
{{- /* The S3 port is open to all clients. The inter-node ports are open only to other nodes. */ -}}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "holdfast.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: s3, protocol: TCP}
    - from:
        - podSelector:
            matchLabels: {{- include "holdfast.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.otherNodes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {port: peers, protocol: TCP}
        - {port: gossip, protocol: TCP}
        - {port: gossip-udp, protocol: UDP}
{{- end }}
