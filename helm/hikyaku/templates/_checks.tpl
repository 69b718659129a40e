{{/* Not empty if this tag names a release before 0.16.0. */}}
{{- define "hikyaku.beforeChecks" -}}
{{ if regexMatch "^v?0\\.([0-9]|1[0-5])([^0-9]|$)" (. | default "") }}true{{ end }}
{{- end }}

{{/* A hook that fails the release unless a subcommand succeeds; given root, name, hook, the Job's pod as text, and whether it uses the `api`. */}}
{{- define "hikyaku.checkJob" -}}
{{- $annotations := dict "helm.sh/hook" .hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- if .api }}{{ $_ := set $annotations "checkov.io/skip1" "CKV_K8S_38=the check uses the Kubernetes API" }}{{ end }}
{{- /* Jobs are immutable, so `kubectl apply` needs a new name for each change. */}}
{{- $name := printf "%s-%s-%s" (include "hikyaku.name" .root) .name (sha256sum .pod | trunc 8) -}}
apiVersion: batch/v1
kind: Job
{{ include "hikyaku.apiMetadata" (dict "root" .root "name" $name "component" .name "annotations" $annotations) }}
spec:
  backoffLimit: 0
  # A Job whose image is missing would otherwise stay for ever.
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 3600
  template: {{- nindent 4 .pod }}
{{- end }}
