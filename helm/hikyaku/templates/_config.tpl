{{/* The configuration file. Values of `config` win over the chart's. */}}
{{- define "hikyaku.toml" -}}
{{- $keys := dict
  "listen" "[::]:9324"
  "data_dir" "/var/lib/hikyaku"
  "log.format" "json"
  "cluster.peers" (include "hikyaku.peers" . | fromJsonArray)
  "cluster.tls.name" (include "hikyaku.cluster" .)
  "cluster.tls.cert_file" "/etc/hikyaku/peers.crt"
  "cluster.tls.key_file" "/etc/hikyaku/peers.key"
  "cluster.tls.ca_file" "/etc/hikyaku/ca.crt"
  "auth.sealing_key_file" "/etc/hikyaku/sealing.key"
  "admin.listen" "[::]:9326"
  "admin.token_file" "/etc/hikyaku/admin.token"
  "admin.metrics_token_file" "/etc/hikyaku/metrics.token"
  "admin.cert_file" "/etc/hikyaku/peers.crt"
  "admin.key_file" "/etc/hikyaku/peers.key"
  "limits.stop_delay_ms" 5000
-}}
{{- if .Values.tls.clients.enabled }}
{{- $_ := set $keys "tls.cert_file" "/etc/hikyaku/clients.crt" }}
{{- $_ := set $keys "tls.key_file" "/etc/hikyaku/clients.key" }}
{{- end }}
{{- with .Values.traces.endpoint }}
{{- $_ := set $keys "traces.endpoint" . }}
{{- $_ := set $keys "traces.sample_ratio" $.Values.traces.sampleRatio }}
{{- end }}
{{- /* Defaults are left out, because images before 0.9.0 reject these keys. */}}
{{- if not (dig "onBootstrap" true (.Values.encryption | default dict)) }}
{{- $_ := set $keys "encryption.on_bootstrap" false }}
{{- end }}
{{- $transit := (.Values.encryption).transit | default dict }}
{{- if $transit.address }}
{{- if not (or $transit.tokenSecret (hasKey .Values.config "encryption.transit.token_file")) }}
{{- fail "encryption.transit.address needs a token: set encryption.transit.tokenSecret, or encryption.transit.token_file in config" }}
{{- end }}
{{- range $key, $value := dict "address" $transit.address "mount" $transit.mount "key_prefix" $transit.keyPrefix "namespace" $transit.namespace
  "token_file" (and $transit.tokenSecret "/etc/hikyaku/transit.token") "ca_file" (and $transit.caSecret "/etc/hikyaku/transit-ca.crt") }}
{{- if $value }}{{ $_ := set $keys (print "encryption.transit." $key) $value }}{{ end }}
{{- end }}
{{- end }}
{{- /* `merge` and `default` would treat 0, false and "" as unset. */}}
{{- range $key, $value := .Values.config }}
{{- $_ := set $keys $key $value }}
{{- end }}
{{- range $key, $value := $keys }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}

{{/* How long an orderly stop may take; without settings as the server and the chart have it. */}}
{{- define "hikyaku.stopSeconds" -}}
{{- $delay := dig "limits.stop_delay_ms" 5000 .Values.config -}}
{{- $stop := dig "limits.stop_timeout_ms" 25000 .Values.config -}}
{{- if regexMatch "[wdhms]" (print $delay $stop) -}}
{{- fail "limits.stop_delay_ms and limits.stop_timeout_ms must be numbers without a unit: the chart adds them up" -}}
{{- end -}}
{{ div (add $delay $stop) 1000 }}
{{- end }}
