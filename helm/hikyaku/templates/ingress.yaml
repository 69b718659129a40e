{{- if .Values.ingress.enabled }}
{{- $annotations := merge dict (.Values.ingress.annotations | default dict) }}
{{- if .Values.tls.clients.enabled }}
{{- $annotations = merge $annotations (dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS") }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
{{ include "hikyaku.apiMetadata" (dict "root" . "name" (include "hikyaku.name" .) "annotations" $annotations) }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls:
    - hosts: [{{ $.Values.ingress.host | quote }}]
      secretName: {{ quote . }}
  {{- end }}
  rules:
    - host: {{ required "ingress.host is required: set it to the host name that clients use" .Values.ingress.host | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: {service: {name: {{ include "hikyaku.name" . | quote }}, port: {name: clients}}}
{{- end }}
{{- if .Values.httpRoute.enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
{{ include "hikyaku.apiMetadata" (dict "root" . "name" (include "hikyaku.name" .)) }}
{{- /* Argo CD's server-side apply reports a difference unless the lists spell out their defaults. */}}
{{- $parents := list }}
{{- range .Values.httpRoute.parentRefs }}
{{- $parents = append $parents (include "hikyaku.merged" (list (dict "group" "gateway.networking.k8s.io" "kind" "Gateway") .) | fromYaml) }}
{{- end }}
spec:
  parentRefs: {{- toYaml $parents | nindent 4 }}
  {{- with .Values.httpRoute.hostnames }}
  hostnames: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      backendRefs: [{group: "", kind: Service, name: {{ include "hikyaku.name" . | quote }}, port: {{ .Values.service.port }}, weight: 1}]
      {{- with .Values.httpRoute.timeout }}
      timeouts: {request: {{ . }}}
      {{- end }}
{{- end }}
