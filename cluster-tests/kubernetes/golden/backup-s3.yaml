# Source: hikyaku/templates/backup.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "queues-backup"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hikyaku
      app.kubernetes.io/instance: "queues"
    matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [backup, backup-list, restore, verify]}]
  policyTypes: [Egress]
  egress:
    - ports:
        - port: 443
        - port: 9000

---
# Source: hikyaku/templates/backup.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "queues-backup"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::111122223333:role/backups
automountServiceAccountToken: false

---
# Source: hikyaku/templates/backup.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: "queues-backup"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  schedule: "17 * * * *"
  timeZone: "Europe/Berlin"
  # A partly restored cluster must not become the latest backup.
  suspend: false
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 2
  jobTemplate:
    metadata:
      labels:
        app.kubernetes.io/component: backup
        app.kubernetes.io/instance: queues
        app.kubernetes.io/name: hikyaku
    spec:
      backoffLimit: 2
      # A Job that hangs would block all later ones.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels:
            app.kubernetes.io/component: backup
            app.kubernetes.io/instance: queues
            app.kubernetes.io/name: hikyaku
        spec:
          automountServiceAccountToken: false
          enableServiceLinks: false
          restartPolicy: Never
          securityContext:
            fsGroup: 10001
            fsGroupChangePolicy: Always
            runAsGroup: 10001
            runAsNonRoot: true
            runAsUser: 10001
            seccompProfile:
              type: RuntimeDefault
          serviceAccountName: queues-backup
          initContainers:
            - name: check-export
              args:
                - kubernetes
                - --namespace=letters
                - --name=queues
                - check-export
                - --file=/etc/sealing/sealing.key
                - --checksum=0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
              image: hikyaku:0.34.10
              imagePullPolicy: IfNotPresent
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                requests: {cpu: 50m, memory: 64Mi}
                limits: {cpu: "1", memory: 256Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: sealing, mountPath: /etc/sealing, readOnly: true}
            - name: wait
              args:
                - kubernetes
                - --namespace=letters
                - --name=queues
                - wait
              image: hikyaku:0.34.10
              imagePullPolicy: IfNotPresent
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                requests: {cpu: 50m, memory: 64Mi}
                limits: {cpu: "1", memory: 256Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              env:
                - {name: HIKYAKU_ADMIN_ADDRESS, value: "queues-0.queues-nodes.letters.svc:9326,queues-1.queues-nodes.letters.svc:9326,queues-2.queues-nodes.letters.svc:9326"}
                - {name: HIKYAKU_ADMIN_TOKEN_FILE, value: /etc/hikyaku/admin.token}
                - {name: HIKYAKU_ADMIN_CA_FILE, value: /etc/hikyaku/ca.crt}
              volumeMounts:
                - {name: operator, mountPath: /etc/hikyaku, readOnly: true}
            - name: create
              args:
                - backup
                - create
                - "s3://backups/queues"
                - --rate=20
              env:
              - name: HIKYAKU_ADMIN_ADDRESS
                value: queues-0.queues-nodes.letters.svc:9326,queues-1.queues-nodes.letters.svc:9326,queues-2.queues-nodes.letters.svc:9326
              - name: HIKYAKU_ADMIN_TOKEN_FILE
                value: /etc/hikyaku/admin.token
              - name: HIKYAKU_ADMIN_CA_FILE
                value: /etc/hikyaku/ca.crt
              - name: AWS_ENDPOINT_URL
                value: https://store.example.com:9000
              - name: AWS_REGION
                value: eu-west-1
              - name: SSL_CERT_FILE
                value: /etc/store/ca.crt
              envFrom:
              - secretRef:
                  name: store
              image: hikyaku:0.34.10
              imagePullPolicy: IfNotPresent
              resources:
                limits:
                  cpu: "2"
                  memory: 2Gi
                requests:
                  cpu: 100m
                  memory: 256Mi
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
              - mountPath: /etc/hikyaku
                name: operator
                readOnly: true
              - mountPath: /etc/store
                name: store
                readOnly: true
          containers:
            - name: prune
              args:
                - backup
                - prune
                - "s3://backups/queues"
                - --keep=24
              env:
              - name: HIKYAKU_ADMIN_ADDRESS
                value: queues-0.queues-nodes.letters.svc:9326,queues-1.queues-nodes.letters.svc:9326,queues-2.queues-nodes.letters.svc:9326
              - name: HIKYAKU_ADMIN_TOKEN_FILE
                value: /etc/hikyaku/admin.token
              - name: HIKYAKU_ADMIN_CA_FILE
                value: /etc/hikyaku/ca.crt
              - name: AWS_ENDPOINT_URL
                value: https://store.example.com:9000
              - name: AWS_REGION
                value: eu-west-1
              - name: SSL_CERT_FILE
                value: /etc/store/ca.crt
              envFrom:
              - secretRef:
                  name: store
              image: hikyaku:0.34.10
              imagePullPolicy: IfNotPresent
              resources:
                limits:
                  cpu: "2"
                  memory: 2Gi
                requests:
                  cpu: 100m
                  memory: 256Mi
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
              - mountPath: /etc/hikyaku
                name: operator
                readOnly: true
              - mountPath: /etc/store
                name: store
                readOnly: true
          volumes:
            - name: operator
              projected:
                defaultMode: 0440
                sources:
                  - secret: {name: "queues-admin", optional: false, items: [{key: token, path: admin.token}]}
                  - secret: {name: "queues-peers-active", optional: false, items: [{key: ca.crt, path: ca.crt}]}
            - {name: store, secret: {secretName: "store-ca", items: [{key: ca.crt, path: ca.crt}]}}
            - name: sealing
              secret:
                secretName: "queues-sealing-key"
                defaultMode: 0440
                items: [{key: sealing.key, path: sealing.key}]

