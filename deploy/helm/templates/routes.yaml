{{- include "holdfast.values" . }}
{{- $hosts := include "holdfast.hosts" . | fromJsonArray }}
{{- if .Values.ingress.enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  {{- with .Values.ingress.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  tls:
    - hosts: {{ toJson $hosts }}
      {{- with .Values.ingress.tlsSecret }}
      secretName: {{ . | quote }}
      {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ . | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ $.Release.Name | quote }}, port: {name: s3}}
    {{- end }}
{{- end }}
{{- with .Values.httpRoute.parentRefs }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $.Release.Name | quote }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  parentRefs: {{- toYaml . | nindent 4 }}
  hostnames: {{ toJson $hosts }}
  rules:
    - backendRefs:
        - {name: {{ $.Release.Name | quote }}, port: {{ $.Values.service.port }}}
      timeouts: {request: 0s} # no limit, because large objects take long
{{- end }}
