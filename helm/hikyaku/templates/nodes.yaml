{{- $env := list
  (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name")))
  (dict "name" "HIKYAKU_CLUSTER_PEER_LISTEN" "value" "[::]:9325")
  (dict "name" "HIKYAKU_CLUSTER_ADVERTISE" "value" (printf "$(POD_NAME).%s:9325" (include "hikyaku.domain" .)))
  (dict "name" "HIKYAKU_CLUSTER_ZONE" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.labels['topology.kubernetes.io/zone']")))
}}
{{- if .Values.nodes.zoneFromHost }}
{{- $env = append $env (dict "name" "HOST_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "spec.nodeName"))) }}
{{- end }}
{{- $pod := dict "root" . "component" "node" "settings" .Values.nodes "env" $env }}
{{- $annotations := dict "checkov.io/skip1" "CKV_K8S_38=the preStop hook reads this StatefulSet and its pods" }}
{{- if not (include "hikyaku.beforeChecks" .Values.image.tag) }}{{ $_ := set $annotations "hikyaku/waits-for-quorum" "true" }}{{ end }}
{{- with include "hikyaku.webIdentity" . }}{{ $_ := set $annotations "hikyaku/web-identity" . }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
{{ include "hikyaku.apiMetadata" (dict "root" . "name" (include "hikyaku.name" .) "component" "node" "annotations" $annotations) }}
spec:
  replicas: {{ .Values.nodes.replicas }}
  serviceName: {{ include "hikyaku.name" . }}-nodes
  # With OrderedReady, the first pod would wait indefinitely for the others.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.nodes.minReadySeconds }}
  updateStrategy:
    type: {{ .Values.nodes.updateStrategy }}
    {{- if eq .Values.nodes.updateStrategy "RollingUpdate" }}
    rollingUpdate: {partition: {{ .Values.nodes.updatePartition }}}
    {{- end }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.nodes.storage.whenDeleted }}
    # The controller applies nodes.storage.whenScaled, once a node is decommissioned.
    whenScaled: Retain
  selector:
    matchLabels: {{- include "hikyaku.selector" $pod | nindent 6 }}
  template:
    metadata: {{- include "hikyaku.podMetadata" $pod | nindent 6 }}
    spec: {{- include "hikyaku.podSpec" $pod | nindent 6 }}
  # This field is immutable, so it has neither a version label nor the common labels and annotations.
  volumeClaimTemplates:
    # Kubernetes adds the version and the kind, and Argo CD's server-side apply reports a difference without them.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels: {{- include "hikyaku.selector" $pod | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.nodes.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.nodes.storage.size }}}}
