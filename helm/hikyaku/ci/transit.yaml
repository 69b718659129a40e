encryption:
  onBootstrap: false
  transit: {address: "https://vault.vault.svc:8200", tokenSecret: vault-token, caSecret: vault-ca, mount: keys, keyPrefix: letters-, namespace: shop}
