{{- if and .Values.tls.clients.issuerRef (not .Values.tls.certManager.enabled) }}
{{- fail "tls.clients.issuerRef needs tls.certManager.enabled" }}
{{- end }}
{{- if .Values.tls.certManager.enabled }}
{{- $name := include "hikyaku.name" . }}
{{- $issuer := .Values.tls.certManager.issuerRef }}
{{- if not $issuer }}
{{- $issuer = dict "kind" "Issuer" "name" $name }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "hikyaku.apiMetadata" (dict "root" . "name" (print $name "-self-signed")) }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "hikyaku.apiMetadata" (dict "root" . "name" (print $name "-authority")) }}
spec:
  isCA: true
  commonName: {{ quote $name }}
  secretName: {{ $name }}-authority
  duration: 87600h
  # From cert-manager 1.18 the default is a new key on renewal, which clients' copies of the CA would not verify.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "hikyaku.apiMetadata" (dict "root" . "name" $name) }}
spec:
  ca: {secretName: {{ $name }}-authority}
{{- end }}
{{- $certificates := dict }}
{{- if not .Values.tls.peersSecret }}
{{- $_ := set $certificates (include "hikyaku.peersSecret" .) (dict "names" (include "hikyaku.peerNames" .) "issuer" $issuer) }}
{{- end }}
{{- if and .Values.tls.clients.enabled (not .Values.tls.clients.secret) }}
{{- $_ := set $certificates (include "hikyaku.clientsSecret" .) (dict "names" (include "hikyaku.clientNames" .)
  "issuer" (.Values.tls.clients.issuerRef | default $issuer)) }}
{{- end }}
{{- range $secret, $certificate := $certificates }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "hikyaku.apiMetadata" (dict "root" $ "name" $secret) }}
spec:
  secretName: {{ $secret }}
  dnsNames: {{- fromJsonArray $certificate.names | toYaml | nindent 4 }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {{- toYaml $certificate.issuer | nindent 4 }}
{{- end }}
{{- end }}
