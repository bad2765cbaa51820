# Enables every optional feature.
imagePullSecrets: [{name: registry}]
replicas: 6
drives: {count: 2, size: 4Ti, storageClass: local}
existingSecret: holdfast-keys
settings: {scheme: 8+4, region: eu-central-1, memory-limit: 4GiB, trusted-proxy: 10.244.0.0/16}
bootstrap:
  buckets: {photos: {versioning: true}}
  users: {app: {access_keys: [{access_key: app, secret_key_from: {name: app-key, key: secret}}]}}
ingress: {enabled: true, className: traefik, tlsSecret: s3-example-com, annotations: {example.com/body-size: "0"}}
httpRoute: {parentRefs: [{name: public, sectionName: https}]}
updateStrategy: WhenSafe
rejectManualScaleDown: true
tools: {image: registry.example.com/holdfast:tools, resources: {limits: {memory: 256Mi}}}
domains: [s3.example.com]
service: {type: LoadBalancer, port: 443, annotations: {example.com/pool: storage}}
tls: {issuer: {name: internal, kind: ClusterIssuer}}
serviceAccountSignIn: true
shutdownDelay: 30
drainTimeout: 120
onePodPerMachine: false
resources: {requests: {cpu: "2", memory: 8Gi}, limits: {memory: 12Gi}}
nodeSelector: {example.com/storage: "true"}
tolerations: [{key: storage, operator: Exists, effect: NoSchedule}]
priorityClassName: storage
podAnnotations: {example.com/team: storage}
monitoring:
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  rules: {enabled: true, labels: {release: prometheus}}
  dashboard: {enabled: true}
