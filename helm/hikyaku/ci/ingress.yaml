ingress:
  enabled: true
  className: nginx
  host: queues.example.com
  tlsSecret: queues-example-com
  annotations: {nginx.ingress.kubernetes.io/proxy-body-size: 2m}
config: {public_url: "https://queues.example.com"}
admin:
  ingress: {enabled: true, className: nginx, host: queues-admin.example.com, tlsSecret: queues-admin-example-com}
networkPolicy:
  admin: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress-nginx}}}]
