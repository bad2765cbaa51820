# Uses a certificate from an existing Secret and enables Prometheus monitoring.
tls: {secret: s3-example-com, dnsNames: [s3.example.com]}
monitoring: {serviceMonitor: {enabled: true, tlsConfig: {serverName: s3.example.com}}}
