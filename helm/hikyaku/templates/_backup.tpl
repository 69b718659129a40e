{{/* Rejects values with which backups could not be taken or restored. */}}
{{- define "hikyaku.checkBackup" -}}
{{- $backup := .Values.backup }}
{{- if not (and $backup.s3 $backup.restore $backup.resources) }}
{{- fail "the defaults of backup are missing: upgrade with --reset-then-reuse-values instead of --reuse-values" }}
{{- end }}
{{- if eq (empty $backup.s3.url) (empty $backup.volumeClaim) }}
{{- fail "backups need one location: set either backup.s3.url or backup.volumeClaim" }}
{{- end }}
{{- if and $backup.enabled (not .Values.auth.sealingKeySecret) (not $backup.sealingKeyChecksum) }}
{{- $export := printf "(umask 077; kubectl get secret --namespace %s %s -o 'jsonpath={.data.sealing\\.key}' | base64 -d > sealing.key)" .Release.Namespace (include "hikyaku.sealingKeySecret" .) }}
{{- fail (printf "a backup cannot be restored without the sealing key, which exists only in this cluster. Once the release is installed, export it:\n\n  %s\n  sha256sum sealing.key\n\nStore sealing.key outside the cluster, apart from the backups, and set backup.sealingKeyChecksum to its checksum. Or provide your own key in auth.sealingKeySecret." $export) }}
{{- end }}
{{- end }}

{{- define "hikyaku.backupLocation" }}{{ .Values.backup.s3.url | default "/backups/hikyaku" }}{{ end }}

{{/* Empty if backups are not verified, as after `helm upgrade --reuse-values` from a chart without this value. */}}
{{- define "hikyaku.verifySchedule" -}}
{{ if (.Values.backup).enabled }}{{ .Values.backup.verifySchedule | default "" }}{{ end }}
{{- end }}

{{/* The spec of a backup or restore pod, without containers and volumes. Web identity webhooks mount a token of their own. */}}
{{- define "hikyaku.backupPod" -}}
{{- $spec := include "hikyaku.toolPod" (dict "root" .) | fromYaml }}
{{- $_ := set $spec "restartPolicy" "Never" }}
{{- $_ := set $spec "serviceAccountName" (printf "%s-backup" (include "hikyaku.name" .)) }}
{{- range $key, $value := .Values.backup.podSpec }}{{ $_ := set $spec $key $value }}{{ end }}
{{- toYaml $spec }}
{{- end }}

{{/* A container that uses the admin API and the backup location. */}}
{{- define "hikyaku.backupContainer" -}}
{{- $backup := .Values.backup }}
{{- $container := include "hikyaku.operator" . | fromYaml }}
{{- $env := $container.env }}
{{- $mounts := $container.volumeMounts }}
{{- if $backup.volumeClaim }}
{{- $mounts = append $mounts (dict "name" "backups" "mountPath" "/backups") }}
{{- else }}
{{- range $name, $value := dict "AWS_REGION" $backup.s3.region "AWS_ENDPOINT_URL" $backup.s3.endpoint }}
{{- if $value }}{{ $env = append $env (dict "name" $name "value" $value) }}{{ end }}
{{- end }}
{{- with $backup.s3.credentialsSecret }}
{{- $_ := set $container "envFrom" (list (dict "secretRef" (dict "name" .))) }}
{{- end }}
{{- if $backup.s3.caSecret }}
{{- $env = append $env (dict "name" "SSL_CERT_FILE" "value" "/etc/store/ca.crt") }}
{{- $mounts = append $mounts (dict "name" "store" "mountPath" "/etc/store" "readOnly" true) }}
{{- end }}
{{- end }}
{{- $_ := set $container "env" $env }}
{{- $_ := set $container "volumeMounts" $mounts }}
{{- $_ := set $container "resources" $backup.resources }}
{{- toYaml $container }}
{{- end }}

{{- define "hikyaku.backupVolumes" -}}
{{ include "hikyaku.operatorVolumes" (dict "root" .) }}
{{- if .Values.backup.volumeClaim }}
- {name: backups, persistentVolumeClaim: {claimName: {{ quote .Values.backup.volumeClaim }}}}
{{- else if .Values.backup.s3.caSecret }}
- {name: store, secret: {secretName: {{ quote .Values.backup.s3.caSecret }}, items: [{key: ca.crt, path: ca.crt}]}}
{{- end }}
{{- end }}

{{/* The spec of the restore Job; given root and location. A retry resumes the restore. */}}
{{- define "hikyaku.restoreJob" -}}
backoffLimit: 2
template:
  metadata: {{- include "hikyaku.toolMetadata" (dict "root" .root "component" "restore") | nindent 4 }}
  spec:
    {{- include "hikyaku.backupPod" .root | nindent 4 }}
    initContainers: {{- include "hikyaku.waitContainer" .root | nindent 6 }}
    containers:
      - name: restore
        args: {{ concat (list "backup" "restore" .location) .root.Values.backup.restore.args | toJson }}
        {{- include "hikyaku.backupContainer" .root | nindent 8 }}
    volumes: {{- include "hikyaku.backupVolumes" .root | nindent 6 }}
{{- end }}
