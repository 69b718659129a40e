apiVersion: v1
kind: Secret
metadata: {name: shop-database}
stringData: {DATABASE_URL: "postgres://shop@shop-database/postgres", PGPASSWORD: only-for-tests}
---
apiVersion: v1
kind: Service
metadata: {name: shop-database}
spec:
  selector: {app: shop-database}
  ports: [{port: 5432}]
---
apiVersion: v1
kind: Pod
metadata:
  name: shop-database
  labels: {app: shop-database}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 10001, seccompProfile: {type: RuntimeDefault}}
  volumes: [{name: data, emptyDir: {}}]
  containers:
    - name: postgresql
      image: shop:1
      command: [/bin/sh, -ec]
      args:
        - |
          echo "$PGPASSWORD" >/tmp/password
          initdb --no-sync --encoding=UTF8 --pwfile=/tmp/password /tmp/data
          echo 'host all all all scram-sha-256' >>/tmp/data/pg_hba.conf
          exec postgres -D /tmp/data -h '*' -k /tmp -F
      envFrom: [{secretRef: {name: shop-database}}]
      volumeMounts: [{name: data, mountPath: /tmp}]
      readinessProbe: {exec: {command: [psql, -h, /tmp, postgres, -c, ""]}, periodSeconds: 2, timeoutSeconds: 10}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
