{{- $clients := ternary "router" "node" .Values.routers.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hikyaku.name" . }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "hikyaku.labels" (dict "root" .) | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.ipFamilies }}
  ipFamilies: {{ toJson . }}
  {{- end }}
  selector: {{- include "hikyaku.selector" (dict "root" . "component" $clients) | nindent 4 }}
  ports:
    - name: clients
      port: {{ .Values.service.port }}
      targetPort: clients
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
# Gives each node a DNS name. Nodes must discover each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hikyaku.name" . }}-nodes
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "hikyaku.labels" (dict "root" . "component" "node") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "hikyaku.selector" (dict "root" . "component" "node") | nindent 4 }}
  ports:
    - {name: clients, port: 9324, targetPort: clients}
    - {name: peers, port: 9325, targetPort: peers}
