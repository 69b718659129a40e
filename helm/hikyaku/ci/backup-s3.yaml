backup:
  enabled: true
  timeZone: Europe/Berlin
  sealingKeyChecksum: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  s3: {url: "s3://backups/queues", region: eu-west-1, endpoint: "https://store.example.com:9000", credentialsSecret: store, caSecret: store-ca}
  serviceAccountAnnotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/backups"}
  mebibytesPerSecond: 20
  maxAgeSeconds: 1209600
monitoring: {rules: true}
