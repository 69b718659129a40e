{{- $name := include "hikyaku.name" . }}
{{- /* Argo CD's server-side apply reports a difference unless each relabeling names its action. */}}
{{- define "hikyaku.relabelings" }}
- {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance], targetLabel: release, action: replace}
- {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], targetLabel: component, action: replace}
{{- end }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "hikyaku.apiMetadata" (dict "root" . "name" $name "labels" .Values.monitoring.labels) }}
spec:
  # Alerts and dashboards look for job="hikyaku".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "hikyaku.selector" (dict "root" .) | nindent 6 }}
  podMetricsEndpoints:
    {{- $adminPaths := list "/metrics/queues" "/metrics/tenants" }}
    {{- if regexMatch `(?m)^metrics\.on_client_port = "?false` (include "hikyaku.toml" .) }}
    {{- $adminPaths = prepend $adminPaths "/metrics" }}
    {{- else }}
    - port: clients
      path: /metrics
      scheme: {{ include "hikyaku.scheme" . }}
      {{- if .Values.tls.clients.enabled }}
      # The endpoint is unauthenticated, and a pod has no name that its certificate could include.
      tlsConfig: {insecureSkipVerify: true}
      {{- end }}
      relabelings: {{- include "hikyaku.relabelings" . | nindent 8 }}
    {{- end }}
    {{- range $adminPaths }}
    - port: admin
      path: {{ . }}
      scheme: https
      authorization:
        credentials: {name: {{ include "hikyaku.adminSecret" $ | quote }}, key: metrics-token}
      tlsConfig:
        ca: {secret: {name: {{ include "hikyaku.activePeersSecret" $ | quote }}, key: ca.crt}}
        serverName: {{ include "hikyaku.cluster" $ }}
      relabelings: {{- include "hikyaku.relabelings" $ | nindent 8 }}
        {{- if eq . "/metrics/queues" }}
        # Each node reports the queues that it leads. Tenants' requests are counted where they arrive, so also by routers.
        - {sourceLabels: [component], regex: node, action: keep}
        {{- end }}
        {{- if ne . "/metrics" }}
        # Targets on one port would otherwise write the same `up` series.
        - {sourceLabels: [__metrics_path__], targetLabel: metrics_path, action: replace}
        {{- end }}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "hikyaku.apiMetadata" (dict "root" . "name" $name "labels" .Values.monitoring.labels) }}
{{- $rules := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- $labels := dict "namespace" .Release.Namespace "release" (include "hikyaku.instance" .) }}
{{- $installed := dict "record" "hikyaku:installed" "expr" "vector(1)" "labels" $labels }}
{{- $_ := set $rules "groups" (append $rules.groups (dict "name" "hikyaku-release" "rules" (list $installed))) }}
{{- if (.Values.backup).enabled }}
{{- $limit := dict "record" "hikyaku:backup_max_age_seconds" "expr" (printf "vector(%d)" (int .Values.backup.maxAgeSeconds))
  "labels" $labels }}
{{- $records := list $limit }}
{{- if include "hikyaku.verifySchedule" . }}
{{- $records = append $records (dict "record" "hikyaku:backup_verification" "expr" "vector(1)"
  "labels" (merge (dict "cronjob" (print $name "-verify")) $limit.labels)) }}
{{- end }}
{{- $_ := set $rules "groups" (append $rules.groups (dict "name" "hikyaku-backup" "rules" $records)) }}
{{- end }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboards }}
{{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
{{ include "hikyaku.apiMetadata" (dict "root" $ "name" (print $name "-dashboard-" (base $path | trimSuffix ".json"))
  "labels" (include "hikyaku.merged" (list (dict "grafana_dashboard" "1") $.Values.monitoring.labels) | fromYaml)) }}
data:
  hikyaku-{{ base $path }}: {{ $.Files.Get $path | toJson }}
{{- end }}
{{- end }}
