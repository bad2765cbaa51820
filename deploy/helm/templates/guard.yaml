{{- include "holdfast.values" . }}
{{- /*
The guard is ready if all pods are up to date and one node can stop safely. "helm --wait" and the
disruption budget act on its readiness, so the storage pods stay ready in a degraded cluster. Each
change to the StatefulSet starts a new guard, whose init container replaces the outdated pods.
See docs/decisions/kubernetes.md.
*/ -}}
{{- if include "holdfast.hasGuard" . }}
{{- $pods := list }}
{{- /* All names that the StatefulSet can use, because "kubectl scale" may add pods. */}}
{{- range until 100 }}{{ $pods = append $pods (printf "%s-%d" $.Release.Name .) }}{{ end }}
{{- $tool := dict "root" . "name" "guard" "api" true "pods" $pods }}
{{ include "holdfast.toolAccount" $tool }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-guard
  labels: {{- include "holdfast.toolLabels" $tool | nindent 4 }}
spec:
  replicas: 1
  strategy:
    type: Recreate # a second ready guard would allow another eviction
  progressDeadlineSeconds: 2147483647 # no deadline, because a repair can take days
  revisionHistoryLimit: 0
  selector:
    matchLabels: {{- include "holdfast.toolLabels" $tool | nindent 6 }}
  template:
    metadata:
      labels: {{- include "holdfast.toolLabels" $tool | nindent 8 }}
    spec:
      {{- include "holdfast.toolPod" $tool | nindent 6 }}
      initContainers:
        - name: restart
          command: [/holdfast, kubernetes, restart, {{ .Release.Name | quote }}, --checksum={{ include "holdfast.statefulSetSpec" . | sha256sum }}]
          {{- include "holdfast.toolContainer" $tool | nindent 10 }}
      containers:
        - name: guard
          command: [/holdfast, admin, status, --watch, --interval=1h] # keeps the container running
          readinessProbe:
            exec:
              command: [/holdfast, admin, upgrade, status]
            periodSeconds: 3 # shorter than the restart of a pod
            timeoutSeconds: 5
            failureThreshold: 1
          {{- include "holdfast.toolContainer" (dict "root" .) | nindent 10 }}
{{- end }}
