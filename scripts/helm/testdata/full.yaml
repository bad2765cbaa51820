# Enables every optional feature.
imagePullSecrets: [{name: registry}]
replicas: 6
drives: {count: 2, size: 4Ti, storageClass: local}
existingSecret: holdfast-keys
settings: {scheme: 8+4, region: eu-central-1, memory-limit: 4GiB}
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
