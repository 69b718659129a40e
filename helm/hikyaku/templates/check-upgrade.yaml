{{- /*
Nodes before 0.16.0 stop without waiting for a quorum, so an upgrade waits for them before it changes anything. The hook
would delay a repair, so it needs a sign of such nodes: from `lookup`, or else from the values.
*/}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "hikyaku.name" .) }}
{{- $wanted := toString .Values.nodes.checkUpgrade }}
{{- $old := eq $wanted "true" }}
{{- with $set }}
{{- $isRolledOut := eq (dig "status" "updatedReplicas" 0 . | int) (int .spec.replicas) }}
{{- $firstPodWaits := include "hikyaku.installedPod" $ | fromJson | dig "metadata" "annotations" "hikyaku/waits-for-quorum" "" }}
{{- $old = not (and (dig "metadata" "annotations" "hikyaku/waits-for-quorum" "" .) (or $isRolledOut $firstPodWaits)) }}
{{- end }}
{{- $rolls := and (eq .Values.nodes.updateStrategy "RollingUpdate") (gt (int .Values.nodes.replicas) 1) }}
{{- if and $old $rolls (ne $wanted "false") (not (include "hikyaku.beforeChecks" .Values.image.tag)) }}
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
