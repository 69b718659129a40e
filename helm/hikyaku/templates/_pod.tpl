{{/* The spec of a pod of nodes or routers; given root, component, settings (their values) and env. */}}
{{- define "hikyaku.pod" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $isNode := eq .component "node" -}}
{{- /* A graceful shutdown, and half a minute. */ -}}
{{- $stopSeconds := include "hikyaku.stopSeconds" $root | int | add 30 -}}
automountServiceAccountToken: {{ $isNode }}
enableServiceLinks: false
{{- if $isNode }}
serviceAccountName: {{ include "hikyaku.nodeAccount" $root | quote }}
# Kubernetes fills in this alias, and a rollback removes it only if the manifest has it.
serviceAccount: {{ include "hikyaku.nodeAccount" $root | quote }}
# Only a scale-in, or a wait for a quorum, uses more than {{ $stopSeconds }} seconds of this.
terminationGracePeriodSeconds: {{ dig "scaleInSeconds" 604800 .settings | max $stopSeconds }}
{{- else }}
terminationGracePeriodSeconds: {{ $stopSeconds }}
{{- end }}
securityContext: {{- include "hikyaku.podSecurity" $root | nindent 2 }}
{{- include "hikyaku.pullSecrets" $root }}
{{- with .settings.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .settings.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .settings.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "hikyaku.selector" . | nindent 8 }}
affinity:
  podAntiAffinity:
    {{- if eq (.settings.antiAffinity | default "preferred") "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "hikyaku.selector" . | nindent 12 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "hikyaku.selector" . | nindent 14 }}
    {{- end }}
{{- with $values.extraInitContainers }}
initContainers: {{- tpl (toYaml .) $root | nindent 2 }}
{{- end }}
containers:
  - name: hikyaku
    image: {{ include "hikyaku.image" $root }}
    imagePullPolicy: {{ $values.image.pullPolicy }}
    args:
      {{- if .settings.zoneFromHost }}
      {{- include "hikyaku.kubernetesArgs" $root | nindent 6 }}
      - with-zone
      - --host=$(HOST_NAME)
      - --
      {{- end }}
      - server
      - --config=/etc/hikyaku/hikyaku.toml
      {{- with $values.extraArgs }}
      {{- tpl (toYaml .) $root | nindent 6 }}
      {{- end }}
    env:
      - name: HIKYAKU_AUTH_KEYS
        value: 000000000000:{{ $values.auth.accessKeyId }}:@/etc/hikyaku/access.secret
      # Points the `hikyaku` CLI in this pod at the local admin port.
      - {name: HIKYAKU_ADMIN_ADDRESS, value: "localhost:9326"}
      - {name: HIKYAKU_ADMIN_CA_FILE, value: /etc/hikyaku/ca.crt}
      - {name: HIKYAKU_ADMIN_TOKEN_FILE, value: /etc/hikyaku/admin.token}
      {{- toYaml .env | nindent 6 }}
      {{- with $values.extraEnv }}
      {{- tpl (toYaml .) $root | nindent 6 }}
      {{- end }}
    ports:
      - {name: clients, containerPort: 9324}
      - {name: admin, containerPort: 9326}
      {{- if $isNode }}
      - {name: peers, containerPort: 9325}
      {{- end }}
    startupProbe:
      httpGet: {path: /livez, port: clients, scheme: {{ include "hikyaku.scheme" $root | upper }}}
      periodSeconds: 2
      timeoutSeconds: 5
      failureThreshold: {{ div (.settings.startupSeconds | default 60) 2 }}
      terminationGracePeriodSeconds: {{ $stopSeconds }}
    livenessProbe:
      httpGet: {path: /livez, port: clients, scheme: {{ include "hikyaku.scheme" $root | upper }}}
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: 6
      terminationGracePeriodSeconds: {{ $stopSeconds }}
    readinessProbe:
      httpGet: {path: /readyz, port: clients, scheme: {{ include "hikyaku.scheme" $root | upper }}}
      periodSeconds: 2
      timeoutSeconds: 5
      failureThreshold: 3
    lifecycle:
      {{- if $isNode }}
      preStop:
        exec:
          command:
            - hikyaku
            {{- include "hikyaku.kubernetesArgs" $root | nindent 12 }}
            - --admin={{ include "hikyaku.adminAddresses" $root }}
            - pre-stop
      {{- else }}
      preStop: {exec: {command: [hikyaku, drain]}}
      {{- end }}
    resources: {{- toYaml .settings.resources | nindent 6 }}
    securityContext: {{- include "hikyaku.containerSecurity" . | nindent 6 }}
    volumeMounts:
      - {name: config, mountPath: /etc/hikyaku, readOnly: true}
      {{- if $isNode }}
      - {name: data, mountPath: /var/lib/hikyaku}
      {{- end }}
      {{- with $values.extraVolumeMounts }}
      {{- tpl (toYaml .) $root | nindent 6 }}
      {{- end }}
  {{- with $values.extraContainers }}
  {{- tpl (toYaml .) $root | nindent 2 }}
  {{- end }}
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
            name: {{ include "hikyaku.accessKeySecret" $root | quote }}
            items: [{key: AWS_SECRET_ACCESS_KEY, path: access.secret}]
        - secret:
            name: {{ include "hikyaku.sealingKeySecret" $root | quote }}
            items: [{key: sealing.key, path: sealing.key}]
        - secret:
            name: {{ include "hikyaku.adminSecret" $root | quote }}
            items: [{key: token, path: admin.token}, {key: metrics-token, path: metrics.token}]
        - secret:
            name: {{ include "hikyaku.activePeersSecret" $root | quote }}
            items: [{key: tls.crt, path: peers.crt}, {key: tls.key, path: peers.key}, {key: ca.crt, path: ca.crt}]
        {{- if $values.tls.clients.enabled }}
        - secret:
            name: {{ include "hikyaku.clientsSecret" $root | quote }}
            items: [{key: tls.crt, path: clients.crt}, {key: tls.key, path: clients.key}]
        {{- end }}
        {{- with (($values.encryption).transit).tokenSecret }}
        - secret:
            name: {{ quote . }}
            items: [{key: token, path: transit.token}]
        {{- end }}
        {{- with (($values.encryption).transit).caSecret }}
        - secret:
            name: {{ quote . }}
            items: [{key: ca.crt, path: transit-ca.crt}]
        {{- end }}
  {{- with $values.extraVolumes }}
  {{- tpl (toYaml .) $root | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The same with what the values change in it. */}}
{{- define "hikyaku.podSpec" -}}
{{- $spec := include "hikyaku.pod" . -}}
{{- with .settings.podSpec -}}
{{- $spec = mergeOverwrite (fromYaml $spec) . | toYaml -}}
{{- end -}}
{{ $spec }}
{{- end }}

{{/* Labels and annotations of such a pod. They carry its configuration, so it is replaced when that changes. */}}
{{- define "hikyaku.podMetadata" -}}
{{- $annotations := dict "hikyaku/config" (include "hikyaku.toml" .root | trim) }}
{{- if and (eq .component "node") (not (include "hikyaku.beforeChecks" .root.Values.image.tag)) }}
{{- $_ := set $annotations "hikyaku/waits-for-quorum" "true" }}
{{- end }}
{{- if or .root.Values.extraContainers .root.Values.extraInitContainers }}{{ $_ := set $annotations "kubectl.kubernetes.io/default-container" "hikyaku" }}{{ end -}}
{{ include "hikyaku.templateMetadata" (dict "root" .root "component" .component "api" (eq .component "node") "labels" .settings.podLabels
  "annotations" (include "hikyaku.merged" (list $annotations .settings.podAnnotations) | fromYaml)) }}
{{- end }}
