nodes: {zoneFromHost: true}
service: {ipFamilyPolicy: PreferDualStack}
monitoring: {podMonitor: true}
config: {metrics.on_client_port: false}
networkPolicy:
  apiServer: [{to: [{ipBlock: {cidr: 10.0.0.0/8}}], ports: [{port: 6443}]}]
  webhooks: [{ports: [{port: 443}]}]
