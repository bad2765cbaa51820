{{- define "holdfast.selector" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "holdfast.labels" -}}
{{ include "holdfast.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- /* Headless service that gives every pod a DNS name, even before it is ready. */ -}}
{{- define "holdfast.peers" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- /* DNS names of the client service, longest first. */ -}}
{{- define "holdfast.serviceNames" -}}
{{- $short := printf "%s.%s" .Release.Name .Release.Namespace -}}
{{ list (printf "%s.svc.%s" $short .Values.clusterDomain) (printf "%s.svc" $short) $short .Release.Name | toJson }}
{{- end }}

{{- define "holdfast.secret" -}}
{{ default .Release.Name .Values.existingSecret }}
{{- end }}

{{- /* Secret with the certificate for clients; empty if the server issues its own. */ -}}
{{- define "holdfast.tlsSecret" -}}
{{- if .Values.tls.secret }}{{ .Values.tls.secret }}{{ else if .Values.tls.issuer.name }}{{ .Release.Name }}-tls{{ end }}
{{- end }}

{{- /* DNS names for the cert-manager certificate. */ -}}
{{- define "holdfast.dnsNames" -}}
{{- $names := .Values.tls.dnsNames -}}
{{- if not $names -}}
{{- $names = include "holdfast.serviceNames" . | fromJsonArray -}}
{{- range .Values.domains }}{{ $names = append (append $names .) (printf "*.%s" .) }}{{ end -}}
{{- end -}}
{{ $names | toJson }}
{{- end }}

{{- /* Server configuration, excluding settings that apply only to the first start. A change makes the running pods outdated. */ -}}
{{- define "holdfast.config" -}}
{{- $config := deepCopy .Values.settings -}}
{{- $data := list -}}
{{- range $n := untilStep 1 (int .Values.drives.count | add1 | int) 1 }}{{ $data = append $data (printf "/data/drive%d" $n) }}{{ end -}}
{{- $domains := .Values.domains -}}
{{- if include "holdfast.tlsSecret" . -}}
{{- $_ := set $config "tls-cert" "/etc/holdfast/tls/tls.crt" -}}
{{- $_ := set $config "tls-key" "/etc/holdfast/tls/tls.key" -}}
{{- else -}}
{{- $domains = concat $domains (include "holdfast.serviceNames" . | fromJsonArray) -}}
{{- end -}}
{{- if .Values.serviceAccountSignIn }}{{ $_ := set $config "oidc-ca" "/etc/holdfast/kubernetes/ca.crt" }}{{ end -}}
{{- if $domains }}{{ $_ := set $config "domain" $domains }}{{ end -}}
{{- $_ := set $config "data" $data -}}
{{- $metadata := list -}}
{{- range $n := untilStep 1 (int .Values.metadataDrives.count | add1 | int) 1 }}{{ $metadata = append $metadata (printf "/data/metadata%d" $n) }}{{ end -}}
{{- if $metadata }}{{ $_ := set $config "metadata" $metadata }}{{ end -}}
{{- $_ := set $config "certs-dir" "/data/certs" -}}
{{- $_ := set $config "join" (list (include "holdfast.peers" .)) -}}
{{- $_ := set $config "cluster-secret-file" "/etc/holdfast/secrets/cluster.secret" -}}
{{- $_ := set $config "metrics-token-file" "/etc/holdfast/secrets/metrics.token" -}}
{{- $_ := set $config "shutdown-delay" (printf "%ds" (int .Values.shutdownDelay)) -}}
{{- $_ := set $config "drain-timeout" (printf "%ds" (int .Values.drainTimeout)) -}}
{{ toYaml $config }}
{{- end }}

{{- /* Rejects invalid combinations of values that the schema cannot detect. */ -}}
{{- define "holdfast.check" -}}
{{- $drives := mul .Values.replicas .Values.drives.count -}}
{{- if not .Values.image }}{{ fail "image is not set: build and push the image (docs/kubernetes.md), then add --set image=REGISTRY/holdfast:TAG" }}{{ end -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]*[a-z0-9])?$" .Release.Name) }}{{ fail (printf "the release name %q is not a valid service name: it must start with a letter and contain only lowercase letters, digits and hyphens" .Release.Name) }}{{ end -}}
{{- if eq (int .Values.replicas) 2 }}{{ fail "replicas is 2: losing one of two nodes would stop the cluster; use 1, or at least 3" }}{{ end -}}
{{- if eq (int $drives) 2 }}{{ fail "drives.count is 2 with one replica: losing one of two drives would stop the server; use 1, or at least 3" }}{{ end -}}
{{- if and .Values.serviceAccountSignIn (index .Values.settings "oidc-ca") }}{{ fail "serviceAccountSignIn and settings.oidc-ca are both set: the server accepts only one CA file; disable serviceAccountSignIn and add the Kubernetes CA to your file" }}{{ end -}}
{{- if and .Values.tls.secret .Values.tls.issuer.name }}{{ fail "tls.secret and tls.issuer.name are both set: choose one" }}{{ end -}}
{{- end }}
