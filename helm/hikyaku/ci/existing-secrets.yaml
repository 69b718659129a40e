# All secrets are made elsewhere, as GitOps wants it: every render is the same.
image: {digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
auth: {accessKeySecret: orders-key, sealingKeySecret: sealing}
admin: {tokenSecret: operators}
tls: {peersSecret: peers}
nodes: {checkUpgrade: true}
