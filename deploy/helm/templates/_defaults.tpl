{{- /*
Helm drops the default of a key that is set to null (such as "replicas:" with no value), so every
template first restores these defaults. A test checks that they match values.yaml.
*/ -}}
{{- define "holdfast.defaults" -}}
image: ""
imagePullSecrets: []
replicas: 4
drives: {count: 1, size: 100Gi, storageClass: ""}
existingSecret: ""
settings: {}
domains: []
service: {type: ClusterIP, port: 9000, annotations: {}}
tls: {secret: "", issuer: {name: "", kind: Issuer}, dnsNames: []}
serviceAccountSignIn: false
shutdownDelay: 10
drainTimeout: 20
updateStrategy: OnDelete
podDisruptionBudget: {maxUnavailable: 1}
networkPolicy: {enabled: true, otherNodes: []}
onePodPerMachine: true
resources: {requests: {cpu: 250m, memory: 1Gi}}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
clusterDomain: cluster.local
monitoring:
  serviceMonitor: {enabled: false, labels: {}, interval: 30s, tlsConfig: {}}
  rules: {enabled: false, labels: {}}
  dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}
{{- end }}

{{- define "holdfast.values" -}}
{{- include "holdfast.fill" (dict "values" .Values "defaults" (include "holdfast.defaults" . | fromYaml)) -}}
{{- end }}

{{- /* Kubernetes structures get their default only as a whole, because removing a single field, such as runAsUser on OpenShift, is intentional. */ -}}
{{- define "holdfast.fill" -}}
{{- range $name, $default := .defaults -}}
{{- $value := index $.values $name -}}
{{- if kindIs "invalid" $value -}}
{{- $_ := set $.values $name $default -}}
{{- else if and (kindIs "map" $default) (not (has $name (list "resources" "podSecurityContext" "labels"))) -}}
{{- include "holdfast.fill" (dict "values" $value "defaults" $default) -}}
{{- end -}}
{{- end -}}
{{- end }}
