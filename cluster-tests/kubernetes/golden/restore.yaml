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
automountServiceAccountToken: false

---
# Source: hikyaku/templates/backup.yaml
apiVersion: batch/v1
kind: Job
# Jobs are immutable, so each change needs a new name.
metadata:
  name: "queues-restore-3bb5f0a5"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: restore
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  backoffLimit: 2
  template:
    metadata:
      labels:
        app.kubernetes.io/component: restore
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
      containers:
        - name: restore
          args: ["backup","restore","/backups/hikyaku","--skip-unreadable"]
          env:
          - name: HIKYAKU_ADMIN_ADDRESS
            value: queues-0.queues-nodes.letters.svc:9326,queues-1.queues-nodes.letters.svc:9326,queues-2.queues-nodes.letters.svc:9326
          - name: HIKYAKU_ADMIN_TOKEN_FILE
            value: /etc/hikyaku/admin.token
          - name: HIKYAKU_ADMIN_CA_FILE
            value: /etc/hikyaku/ca.crt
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
          - mountPath: /backups
            name: backups
      volumes:
        - name: operator
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: "queues-admin", optional: false, items: [{key: token, path: admin.token}]}
              - secret: {name: "queues-peers-active", optional: false, items: [{key: ca.crt, path: ca.crt}]}
        - {name: backups, persistentVolumeClaim: {claimName: "backups"}}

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
  # A partly restored cluster must not become the latest backup.
  suspend: true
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
                - "/backups/hikyaku"
                - --rate=16
              env:
              - name: HIKYAKU_ADMIN_ADDRESS
                value: queues-0.queues-nodes.letters.svc:9326,queues-1.queues-nodes.letters.svc:9326,queues-2.queues-nodes.letters.svc:9326
              - name: HIKYAKU_ADMIN_TOKEN_FILE
                value: /etc/hikyaku/admin.token
              - name: HIKYAKU_ADMIN_CA_FILE
                value: /etc/hikyaku/ca.crt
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
              - mountPath: /backups
                name: backups
          containers:
            - name: prune
              args:
                - backup
                - prune
                - "/backups/hikyaku"
                - --keep=24
              env:
              - name: HIKYAKU_ADMIN_ADDRESS
                value: queues-0.queues-nodes.letters.svc:9326,queues-1.queues-nodes.letters.svc:9326,queues-2.queues-nodes.letters.svc:9326
              - name: HIKYAKU_ADMIN_TOKEN_FILE
                value: /etc/hikyaku/admin.token
              - name: HIKYAKU_ADMIN_CA_FILE
                value: /etc/hikyaku/ca.crt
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
              - mountPath: /backups
                name: backups
          volumes:
            - name: operator
              projected:
                defaultMode: 0440
                sources:
                  - secret: {name: "queues-admin", optional: false, items: [{key: token, path: admin.token}]}
                  - secret: {name: "queues-peers-active", optional: false, items: [{key: ca.crt, path: ca.crt}]}
            - {name: backups, persistentVolumeClaim: {claimName: "backups"}}
