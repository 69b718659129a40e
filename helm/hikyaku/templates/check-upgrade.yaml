{{- /*
Nodes before 0.16.0 stop without waiting for a quorum, so an upgrade waits for them before it changes anything. Where `lookup`
works, this ends once all pods have been replaced.
*/}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "hikyaku.name" .) }}
{{- $old := true }}
{{- with $set }}
{{- $old = or (not (dig "metadata" "annotations" "hikyaku/waits-for-quorum" "" .))
  (ne (dig "status" "updatedReplicas" 0 . | int) (int .spec.replicas)) }}
{{- end }}
{{- $rolls := and (eq .Values.nodes.updateStrategy "RollingUpdate") (gt (int .Values.nodes.replicas) 1) }}
{{- if and $old $rolls (dig "checkUpgrade" true .Values.nodes) (not (include "hikyaku.beforeChecks" .Values.image.tag)) }}
{{ include "hikyaku.checkJob" (dict "root" . "name" "check-upgrade" "hook" "pre-upgrade,pre-rollback" "pod" (include "hikyaku.checkUpgradePod" .)) }}
{{- end }}

{{- define "hikyaku.checkUpgradePod" -}}
{{- /* Argo CD runs the hook before an installation too, when there are no Secrets yet. */ -}}
{{- $pod := dict "root" . "component" "check-upgrade" "beforeUpgrade" true "optional" true -}}
metadata: {{- include "hikyaku.toolMetadata" $pod | nindent 2 }}
spec:
  restartPolicy: Never
  {{- include "hikyaku.toolPod" $pod | nindent 2 }}
  containers:
    - name: check
      args:
        {{- include "hikyaku.kubernetesArgs" . | nindent 8 }}
        - check-upgrade
      {{- include "hikyaku.operator" . | nindent 6 }}
  volumes: {{- include "hikyaku.operatorVolumes" $pod | nindent 4 }}
{{- end }}
