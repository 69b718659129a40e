---
# Source: hikyaku/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "queues"
  namespace: "letters"
  labels:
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
    matchExpressions: [{key: hikyaku/isolated, operator: DoesNotExist}]
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 9324}]
    - ports: [{port: 9325}, {port: 9326}]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: hikyaku
              app.kubernetes.io/instance: "queues"
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}, {port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: hikyaku
              app.kubernetes.io/instance: "queues"

---
# Source: hikyaku/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "queues-isolated"
  namespace: "letters"
  labels:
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
    matchExpressions: [{key: hikyaku/isolated, operator: Exists}]
  policyTypes: [Ingress, Egress]

---
# Source: hikyaku/templates/rbac.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "queues-api"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: hikyaku
      app.kubernetes.io/instance: "queues"
      hikyaku/api-policy: "true"
    matchExpressions: [{key: hikyaku/isolated, operator: DoesNotExist}]
  policyTypes: [Egress]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}, {port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: hikyaku
              app.kubernetes.io/instance: "queues"
    - ports: [{port: 443}, {port: 6443}, {port: 8443}, {port: 16443}]

---
# Source: hikyaku/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "queues-node"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  maxUnavailable: 1
  # A pod that cannot start must not block draining its host.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: hikyaku
      app.kubernetes.io/instance: "queues"
      app.kubernetes.io/component: node

---
# Source: hikyaku/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "queues-router"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: router
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  maxUnavailable: 1
  # A pod that cannot start must not block draining its host.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: hikyaku
      app.kubernetes.io/instance: "queues"
      app.kubernetes.io/component: router

---
# Source: hikyaku/templates/rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "queues-node"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
automountServiceAccountToken: false

---
# Source: hikyaku/templates/rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "queues-controller"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
automountServiceAccountToken: false

---
# Source: hikyaku/templates/peers.yaml
apiVersion: v1
kind: Secret
metadata:
  name: "queues-peers-active"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
type: Opaque

---
# Source: hikyaku/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: "queues"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
data:
  hikyaku.toml: |
    
    admin.cert_file = "/etc/hikyaku/peers.crt"
    admin.key_file = "/etc/hikyaku/peers.key"
    admin.listen = "[::]:9326"
    admin.metrics_token_file = "/etc/hikyaku/metrics.token"
    admin.token_file = "/etc/hikyaku/admin.token"
    auth.sealing_key_file = "/etc/hikyaku/sealing.key"
    cluster.peers = ["queues-0.queues-nodes.letters.svc:9325","queues-1.queues-nodes.letters.svc:9325","queues-2.queues-nodes.letters.svc:9325"]
    cluster.tls.ca_file = "/etc/hikyaku/ca.crt"
    cluster.tls.cert_file = "/etc/hikyaku/peers.crt"
    cluster.tls.key_file = "/etc/hikyaku/peers.key"
    cluster.tls.name = "queues.letters.hikyaku"
    data_dir = "/var/lib/hikyaku"
    limits.stop_delay_ms = 5000
    listen = "[::]:9324"
    log.format = "json"

---
# Source: hikyaku/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "queues-node"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: ["queues"]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  - {apiGroups: [""], resources: [pods], verbs: [get], resourceNames: [queues-0, queues-1, queues-2, queues-3, queues-4, queues-5, queues-6, queues-7, queues-8, queues-9, queues-10, queues-11, queues-12, queues-13, queues-14, queues-15]}

---
# Source: hikyaku/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "queues-controller"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: ["queues"]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  - {apiGroups: [""], resources: [pods], verbs: [get], resourceNames: [queues-0, queues-1, queues-2, queues-3, queues-4, queues-5, queues-6, queues-7, queues-8, queues-9, queues-10, queues-11, queues-12, queues-13, queues-14, queues-15]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list]}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: ["peers"]}
  - {apiGroups: [""], resources: [secrets], verbs: [get, patch], resourceNames: ["queues-peers-active"]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [apps], resources: [statefulsets/scale], verbs: [patch], resourceNames: ["queues"]}
  - {apiGroups: [""], resources: [pods], verbs: [delete], resourceNames: [queues-0, queues-1, queues-2, queues-3, queues-4, queues-5, queues-6, queues-7, queues-8, queues-9, queues-10, queues-11, queues-12, queues-13, queues-14, queues-15]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [patch, delete], resourceNames: [data-queues-1, data-queues-2, data-queues-3, data-queues-4, data-queues-5, data-queues-6, data-queues-7, data-queues-8, data-queues-9, data-queues-10, data-queues-11, data-queues-12, data-queues-13, data-queues-14, data-queues-15]}
  - {apiGroups: [""], resources: [serviceaccounts], verbs: [patch], resourceNames: [queues-node, queues-controller]}
  - {apiGroups: [rbac.authorization.k8s.io], resources: [roles, rolebindings], verbs: [patch], resourceNames: [queues-node, queues-controller]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [patch], resourceNames: [queues-api]}

---
# Source: hikyaku/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "queues-node"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: queues-node}
subjects:
  - {kind: ServiceAccount, name: "queues-node", namespace: "letters"}

---
# Source: hikyaku/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "queues-controller"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    kustomize.toolkit.fluxcd.io/prune: disabled
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: queues-controller}
subjects:
  - {kind: ServiceAccount, name: "queues-controller", namespace: "letters"}

---
# Source: hikyaku/templates/admin.yaml
apiVersion: v1
kind: Service
metadata:
  name: "queues-admin"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  selector:
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/instance: "queues"
    app.kubernetes.io/component: node
  ports:
    # Some ingress controllers take the backend's protocol from the port's name.
    - {name: https, appProtocol: https, port: 9326, targetPort: admin}

---
# Source: hikyaku/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "queues"
  namespace: "letters"
  labels:
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/instance: "queues"
    app.kubernetes.io/component: router
  ports:
    - name: clients
      port: 9324
      targetPort: clients

---
# Source: hikyaku/templates/services.yaml
# Gives each node a DNS name. Nodes must discover each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: "queues-nodes"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/instance: "queues"
    app.kubernetes.io/component: node
  ports:
    - {name: clients, port: 9324, targetPort: clients}
    - {name: peers, port: 9325, targetPort: peers}

---
# Source: hikyaku/templates/controller.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: "queues-controller"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    checkov.io/skip1: CKV_K8S_38=the controller uses the Kubernetes API
    checkov.io/skip2: CKV_K8S_8=it has no port, and each of its requests has a timeout
    checkov.io/skip3: CKV_K8S_9=it receives no traffic
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: hikyaku
      app.kubernetes.io/instance: "queues"
      app.kubernetes.io/component: controller
  template:
    metadata:
      labels:
        app.kubernetes.io/component: controller
        app.kubernetes.io/instance: queues
        app.kubernetes.io/name: hikyaku
        hikyaku/api-policy: "true"
    spec:
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: Always
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: queues-controller
      containers:
        - name: controller
          args:
            - kubernetes
            - --namespace=letters
            - --name=queues
            - controller
            - --instance=queues
            - --peers={"active":"queues-peers-active","clusterName":"queues.letters.hikyaku","domain":"queues-nodes.letters.svc","instance":"queues","source":"peers","tokenFile":"/etc/hikyaku/admin.token"}
            - --keep=/api/v1/namespaces/letters/serviceaccounts/queues-node
            - --keep=/apis/rbac.authorization.k8s.io/v1/namespaces/letters/roles/queues-node
            - --keep=/apis/rbac.authorization.k8s.io/v1/namespaces/letters/rolebindings/queues-node
            - --keep=/api/v1/namespaces/letters/serviceaccounts/queues-controller
            - --keep=/apis/rbac.authorization.k8s.io/v1/namespaces/letters/roles/queues-controller
            - --keep=/apis/rbac.authorization.k8s.io/v1/namespaces/letters/rolebindings/queues-controller
            - --keep=/apis/networking.k8s.io/v1/namespaces/letters/networkpolicies/queues-api
          image: hikyaku@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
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
      volumes:
        - name: operator
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: "operators", optional: true, items: [{key: token, path: admin.token}]}
              - secret: {name: "queues-peers-active", optional: true, items: [{key: ca.crt, path: ca.crt}]}

---
# Source: hikyaku/templates/routers.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: "queues-router"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: router
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: hikyaku
      app.kubernetes.io/instance: "queues"
      app.kubernetes.io/component: router
  template:
    metadata:
      labels:
        app.kubernetes.io/component: router
        app.kubernetes.io/instance: queues
        app.kubernetes.io/name: hikyaku
      annotations:
        hikyaku/config: |-
          admin.cert_file = "/etc/hikyaku/peers.crt"
          admin.key_file = "/etc/hikyaku/peers.key"
          admin.listen = "[::]:9326"
          admin.metrics_token_file = "/etc/hikyaku/metrics.token"
          admin.token_file = "/etc/hikyaku/admin.token"
          auth.sealing_key_file = "/etc/hikyaku/sealing.key"
          cluster.peers = ["queues-0.queues-nodes.letters.svc:9325","queues-1.queues-nodes.letters.svc:9325","queues-2.queues-nodes.letters.svc:9325"]
          cluster.tls.ca_file = "/etc/hikyaku/ca.crt"
          cluster.tls.cert_file = "/etc/hikyaku/peers.crt"
          cluster.tls.key_file = "/etc/hikyaku/peers.key"
          cluster.tls.name = "queues.letters.hikyaku"
          data_dir = "/var/lib/hikyaku"
          limits.stop_delay_ms = 5000
          listen = "[::]:9324"
          log.format = "json"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: Always
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: hikyaku
              app.kubernetes.io/instance: "queues"
              app.kubernetes.io/component: router
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: hikyaku
                    app.kubernetes.io/instance: "queues"
                    app.kubernetes.io/component: router
      containers:
        - name: hikyaku
          image: hikyaku@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
          imagePullPolicy: IfNotPresent
          args:
            - server
            - --config=/etc/hikyaku/hikyaku.toml
          env:
            - name: HIKYAKU_AUTH_KEYS
              value: 000000000000:AKIDHIKYAKU:@/etc/hikyaku/access.secret
            # Points the `hikyaku` CLI in this pod at the local admin port.
            - {name: HIKYAKU_ADMIN_ADDRESS, value: "localhost:9326"}
            - {name: HIKYAKU_ADMIN_CA_FILE, value: /etc/hikyaku/ca.crt}
            - {name: HIKYAKU_ADMIN_TOKEN_FILE, value: /etc/hikyaku/admin.token}
            - name: HIKYAKU_ROLES
              value: router
          ports:
            - {name: clients, containerPort: 9324}
            - {name: admin, containerPort: 9326}
          startupProbe:
            httpGet: {path: /livez, port: clients, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 30
            terminationGracePeriodSeconds: 60
          livenessProbe:
            httpGet: {path: /livez, port: clients, scheme: HTTP}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          readinessProbe:
            httpGet: {path: /readyz, port: clients, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            preStop: {exec: {command: [hikyaku, drain]}}
          resources:
            limits:
              cpu: "4"
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/hikyaku, readOnly: true}
      volumes:
        # One volume, so that related files are updated atomically.
        - name: config
          projected:
            defaultMode: 0440
            sources:
              # A ConfigMap would also change the pods that a rollout has not reached yet.
              - downwardAPI:
                  items: [{path: hikyaku.toml, fieldRef: {apiVersion: v1, fieldPath: "metadata.annotations['hikyaku/config']"}}]
              - secret:
                  name: "orders-key"
                  items: [{key: AWS_SECRET_ACCESS_KEY, path: access.secret}]
              - secret:
                  name: "sealing"
                  items: [{key: sealing.key, path: sealing.key}]
              - secret:
                  name: "operators"
                  items: [{key: token, path: admin.token}, {key: metrics-token, path: metrics.token}]
              - secret:
                  name: "queues-peers-active"
                  items: [{key: tls.crt, path: peers.crt}, {key: tls.key, path: peers.key}, {key: ca.crt, path: ca.crt}]

---
# Source: hikyaku/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "queues"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    checkov.io/skip1: CKV_K8S_38=the preStop hook reads this StatefulSet and its pods
    hikyaku/waits-for-quorum: "true"
spec:
  replicas: 3
  serviceName: queues-nodes
  # With OrderedReady, the first pod would wait indefinitely for the others.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {partition: 0}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    # The controller applies nodes.storage.whenScaled, once a node is decommissioned.
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: hikyaku
      app.kubernetes.io/instance: "queues"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: queues
        app.kubernetes.io/name: hikyaku
        hikyaku/api-policy: "true"
      annotations:
        hikyaku/config: |-
          admin.cert_file = "/etc/hikyaku/peers.crt"
          admin.key_file = "/etc/hikyaku/peers.key"
          admin.listen = "[::]:9326"
          admin.metrics_token_file = "/etc/hikyaku/metrics.token"
          admin.token_file = "/etc/hikyaku/admin.token"
          auth.sealing_key_file = "/etc/hikyaku/sealing.key"
          cluster.peers = ["queues-0.queues-nodes.letters.svc:9325","queues-1.queues-nodes.letters.svc:9325","queues-2.queues-nodes.letters.svc:9325"]
          cluster.tls.ca_file = "/etc/hikyaku/ca.crt"
          cluster.tls.cert_file = "/etc/hikyaku/peers.crt"
          cluster.tls.key_file = "/etc/hikyaku/peers.key"
          cluster.tls.name = "queues.letters.hikyaku"
          data_dir = "/var/lib/hikyaku"
          limits.stop_delay_ms = 5000
          listen = "[::]:9324"
          log.format = "json"
        hikyaku/waits-for-quorum: "true"
    spec:
      automountServiceAccountToken: true
      enableServiceLinks: false
      serviceAccountName: "queues-node"
      # Kubernetes fills in this alias, and a rollback removes it only if the manifest has it.
      serviceAccount: "queues-node"
      # Only a scale-in, or a wait for a quorum, uses more than 60 seconds of this.
      terminationGracePeriodSeconds: 604800
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: Always
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: hikyaku
              app.kubernetes.io/instance: "queues"
              app.kubernetes.io/component: node
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: hikyaku
                  app.kubernetes.io/instance: "queues"
                  app.kubernetes.io/component: node
      containers:
        - name: hikyaku
          image: hikyaku@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
          imagePullPolicy: IfNotPresent
          args:
            - server
            - --config=/etc/hikyaku/hikyaku.toml
          env:
            - name: HIKYAKU_AUTH_KEYS
              value: 000000000000:AKIDHIKYAKU:@/etc/hikyaku/access.secret
            # Points the `hikyaku` CLI in this pod at the local admin port.
            - {name: HIKYAKU_ADMIN_ADDRESS, value: "localhost:9326"}
            - {name: HIKYAKU_ADMIN_CA_FILE, value: /etc/hikyaku/ca.crt}
            - {name: HIKYAKU_ADMIN_TOKEN_FILE, value: /etc/hikyaku/admin.token}
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: HIKYAKU_CLUSTER_PEER_LISTEN
              value: '[::]:9325'
            - name: HIKYAKU_CLUSTER_ADVERTISE
              value: $(POD_NAME).queues-nodes.letters.svc:9325
            - name: HIKYAKU_CLUSTER_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
          ports:
            - {name: clients, containerPort: 9324}
            - {name: admin, containerPort: 9326}
            - {name: peers, containerPort: 9325}
          startupProbe:
            httpGet: {path: /livez, port: clients, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
            terminationGracePeriodSeconds: 60
          livenessProbe:
            httpGet: {path: /livez, port: clients, scheme: HTTP}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          readinessProbe:
            httpGet: {path: /readyz, port: clients, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            preStop:
              exec:
                command:
                  - hikyaku
                  - kubernetes
                  - --namespace=letters
                  - --name=queues
                  - --admin=queues-0.queues-nodes.letters.svc:9326,queues-1.queues-nodes.letters.svc:9326,queues-2.queues-nodes.letters.svc:9326
                  - pre-stop
          resources:
            limits:
              cpu: "8"
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/hikyaku, readOnly: true}
            - {name: data, mountPath: /var/lib/hikyaku}
      volumes:
        # One volume, so that related files are updated atomically.
        - name: config
          projected:
            defaultMode: 0440
            sources:
              # A ConfigMap would also change the pods that a rollout has not reached yet.
              - downwardAPI:
                  items: [{path: hikyaku.toml, fieldRef: {apiVersion: v1, fieldPath: "metadata.annotations['hikyaku/config']"}}]
              - secret:
                  name: "orders-key"
                  items: [{key: AWS_SECRET_ACCESS_KEY, path: access.secret}]
              - secret:
                  name: "sealing"
                  items: [{key: sealing.key, path: sealing.key}]
              - secret:
                  name: "operators"
                  items: [{key: token, path: admin.token}, {key: metrics-token, path: metrics.token}]
              - secret:
                  name: "queues-peers-active"
                  items: [{key: tls.crt, path: peers.crt}, {key: tls.key, path: peers.key}, {key: ca.crt, path: ca.crt}]
  # This field is immutable, so it has neither a version label nor the common labels and annotations.
  volumeClaimTemplates:
    # Kubernetes adds the version and the kind, and Argo CD's server-side apply reports a difference without them.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/name: hikyaku
          app.kubernetes.io/instance: "queues"
          app.kubernetes.io/component: node
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
---
# Source: hikyaku/templates/tests/messages.yaml
apiVersion: v1
# `helm test --logs` needs a Pod that still exists after the test.
kind: Pod
metadata:
  name: "queues-test"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    checkov.io/skip1: CKV_K8S_35=the command takes its secret from the environment alone
    checkov.io/skip2: CKV_K8S_8=it runs once
    checkov.io/skip3: CKV_K8S_9=it receives no traffic
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 600
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    fsGroup: 10001
    fsGroupChangePolicy: Always
    runAsGroup: 10001
    runAsNonRoot: true
    runAsUser: 10001
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: test
      args:
        - kubernetes
        - --namespace=letters
        - --name=queues
        - test
        - --endpoint-url=http://queues.letters.svc:9324
      env:
        - {name: AWS_REGION, value: "us-east-1"}
        - name: AWS_ACCESS_KEY_ID
          value: "AKIDHIKYAKU"
        - name: AWS_SECRET_ACCESS_KEY
          valueFrom: {secretKeyRef: {name: "orders-key", key: AWS_SECRET_ACCESS_KEY}}
      image: hikyaku@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
      imagePullPolicy: IfNotPresent
      terminationMessagePolicy: FallbackToLogsOnError
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {cpu: "1", memory: 256Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}

---
# Source: hikyaku/templates/check-peers.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: "queues-check-peers-6ced4ae0"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: check-peers
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    checkov.io/skip1: CKV_K8S_38=the check uses the Kubernetes API
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # A Job whose image is missing would otherwise stay for ever.
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        app.kubernetes.io/component: check-peers
        app.kubernetes.io/instance: queues
        app.kubernetes.io/name: hikyaku
        hikyaku/api-policy: "true"
    spec:
      restartPolicy: Never
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: Always
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: queues-controller
      containers:
        - name: check
          args:
            - kubernetes
            - --namespace=letters
            - --name=queues
            - check-peers
            - --peers={"active":"queues-peers-active","clusterName":"queues.letters.hikyaku","domain":"queues-nodes.letters.svc","instance":"queues","source":"peers","tokenFile":"/etc/hikyaku/admin.token"}
          image: hikyaku@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {cpu: "1", memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}

---
# Source: hikyaku/templates/check-upgrade.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: "queues-check-upgrade-27efd52e"
  namespace: "letters"
  labels:
    app.kubernetes.io/component: check-upgrade
    app.kubernetes.io/instance: queues
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: hikyaku
    app.kubernetes.io/version: 0.34.10
    helm.sh/chart: hikyaku-0.34.10
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # A Job whose image is missing would otherwise stay for ever.
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        app.kubernetes.io/component: check-upgrade
        app.kubernetes.io/instance: queues
        app.kubernetes.io/name: hikyaku
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: Always
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: check
          args:
            - kubernetes
            - --namespace=letters
            - --name=queues
            - check-upgrade
          image: hikyaku@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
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
      volumes:
        - name: operator
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: "operators", optional: true, items: [{key: token, path: admin.token}]}
              - secret: {name: "queues-peers-active", optional: true, items: [{key: ca.crt, path: ca.crt}]}

