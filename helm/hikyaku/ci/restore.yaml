auth: {sealingKeySecret: sealing}
backup:
  enabled: true
  volumeClaim: backups
  restore: {enabled: true, args: [--skip-unreadable]}
queues: {orders: {}}
