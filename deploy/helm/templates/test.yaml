{{- include "holdfast.values" . }}
{{- if include "holdfast.hasTools" . }}
{{- $tool := dict "root" . "name" "test" }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  labels: {{- include "holdfast.toolLabels" $tool | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  restartPolicy: Never
  {{- include "holdfast.toolPod" $tool | nindent 2 }}
  containers:
    - name: test
      command: [/holdfast, kubernetes, test]
      {{- include "holdfast.toolContainer" $tool | nindent 6 }}
{{- end }}
