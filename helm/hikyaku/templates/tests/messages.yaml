{{- /*
`helm test` sends, receives and deletes for a second, and fails if a message is lost. Where clients have a certificate of
their own, it is for names outside of the cluster, and the nodes are asked how they are instead.
*/}}
{{- $name := include "hikyaku.name" . }}
{{- $clients := .Values.tls.clients }}
{{- $pod := dict "root" . "component" "test" }}
apiVersion: v1
# `helm test --logs` needs a Pod that still exists after the test.
kind: Pod
metadata:
  name: {{ $name }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hikyaku.labels" $pod | nindent 4 }}
    {{- with (.Values.controller).podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    checkov.io/skip1: CKV_K8S_35=the command takes its secret from the environment alone, and ends after a second
    checkov.io/skip2: CKV_K8S_8=it runs once
    checkov.io/skip3: CKV_K8S_9=it receives no traffic
    {{- with (.Values.controller).podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 120
  {{- include "hikyaku.toolPod" $pod | nindent 2 }}
  containers:
    - name: test
      {{- if and $clients.enabled $clients.secret }}
      args: [cluster, status]
      {{- include "hikyaku.operator" . | nindent 6 }}
  volumes: {{- include "hikyaku.operatorVolumes" $pod | nindent 4 }}
      {{- else }}
      args:
        - bench
        - --endpoint={{ include "hikyaku.url" . }}
        - --seconds=5
        - --warm-up=0
        - --producers=1
        - --consumers=1
        {{- if $clients.enabled }}
        - --ca=/etc/hikyaku/ca.crt
        {{- end }}
      env:
        - name: AWS_ACCESS_KEY_ID
          value: {{ quote .Values.auth.accessKeyId }}
        - name: AWS_SECRET_ACCESS_KEY
          valueFrom: {secretKeyRef: {name: {{ include "hikyaku.accessKeySecret" . }}, key: AWS_SECRET_ACCESS_KEY}}
      {{- include "hikyaku.toolContainer" . | nindent 6 }}
      {{- if $clients.enabled }}
      volumeMounts:
        - {name: authority, mountPath: /etc/hikyaku, readOnly: true}
  volumes:
    - name: authority
      secret:
        secretName: {{ include "hikyaku.clientsSecret" . }}
        items: [{key: ca.crt, path: ca.crt}]
      {{- end }}
      {{- end }}
