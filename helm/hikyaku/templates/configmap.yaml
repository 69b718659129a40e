{{- if and (gt (int .Values.nodes.replicas) 1) (eq (mod (int .Values.nodes.replicas) 2) 0) }}
{{- fail (printf "nodes.replicas is %d: an even number of nodes tolerates no more failures than one node fewer; use 1, 3, 5 or 7" (int .Values.nodes.replicas)) }}
{{- end }}
{{- /* Pods of charts before 0.31.0 mount this until they are replaced, and `extraVolumes` may name it. */}}
apiVersion: v1
kind: ConfigMap
{{ include "hikyaku.apiMetadata" (dict "root" . "name" (include "hikyaku.name" .)) }}
data:
  hikyaku.toml: |
    {{- include "hikyaku.toml" . | nindent 4 }}
