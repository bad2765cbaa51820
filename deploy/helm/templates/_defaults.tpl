{{- /*
Helm drops the default of a key that is set to null (such as "replicas:" with no value), so every
template first fills in these values. They match values.yaml, which a test checks, except that null
removes resources, podSecurityContext, onePodPerMachine and the dashboard's labels.
*/ -}}
{{- define "holdfast.defaults" -}}
image: ""
sysctlImage: ""
imagePullSecrets: []
replicas: 4
drives: {count: 1, size: 100Gi, storageClass: ""}
metadataDrives: {count: 0, size: 20Gi, storageClass: ""}
existingSecret: ""
settings: {}
bootstrap: {}
domains: []
ingress: {enabled: false, className: "", tlsSecret: "", annotations: {}}
httpRoute: {parentRefs: []}
service: {type: ClusterIP, port: 9000, annotations: {}}
tls: {secret: "", issuer: {name: "", kind: Issuer}, dnsNames: []}
serviceAccountSignIn: false
shutdownDelay: 10
drainTimeout: 20
updateStrategy: ""
rejectManualScaleDown: false
tools: {image: "", resources: {requests: {cpu: 10m, memory: 64Mi}}}
podDisruptionBudget: {maxUnavailable: 1}
networkPolicy: {enabled: true, otherNodes: []}
onePodPerMachine: false
resources: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podSecurityContext: {}
clusterDomain: cluster.local
monitoring:
  serviceMonitor: {enabled: false, labels: {}, interval: 30s, tlsConfig: {}}
  rules: {enabled: false, labels: {}}
  dashboard: {enabled: false, labels: {}}
{{- end }}

{{- define "holdfast.values" -}}
{{- include "holdfast.fill" (dict "values" .Values "defaults" (include "holdfast.defaults" . | fromYaml)) -}}
{{- end }}

{{- define "holdfast.fill" -}}
{{- range $name, $default := .defaults -}}
{{- $value := index $.values $name -}}
{{- if kindIs "invalid" $value -}}
{{- $_ := set $.values $name $default -}}
{{- else if kindIs "map" $default -}}
{{- include "holdfast.fill" (dict "values" $value "defaults" $default) -}}
{{- end -}}
{{- end -}}
{{- end }}
