{{- /* Rejects what can go wrong in a parent chart. It renders nothing. */}}
{{- if eq (toString .Values.enabled) "false" }}
{{- fail (printf "enabled is false, which needs `condition: %s.enabled` in the dependencies of a parent chart" .Chart.Name) }}
{{- end }}
{{- /* All charts of a release share the map .Release, the only place where one alias can see another. */}}
{{- if kindIs "map" .Release }}
{{- range $value, $claimed := dict "instanceOverride" (include "hikyaku.instance" .) "fullnameOverride" (include "hikyaku.name" .) }}
{{- $key := printf "hikyaku/%s/%s" $value $claimed }}
{{- $owner := get $.Release $key | default $.Template.BasePath }}
{{- if ne $owner $.Template.BasePath }}
{{- $remedy := ternary "instanceOverride" $value (empty $.Values.fullnameOverride) }}
{{- fail (printf "%s and %s are both named %q and would share pods or objects: set a different %s for the one that you are adding" (dir $owner) (dir $.Template.BasePath) $claimed $remedy) }}
{{- end }}
{{- $_ := set $.Release $key $owner }}
{{- end }}
{{- end }}
{{- if and .Release.IsUpgrade (or .Values.instanceOverride (contains "/charts/" .Template.BasePath)) }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $instance := get $labels "app.kubernetes.io/instance" }}
{{- $isOwn := and (eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name)
  (regexMatch (printf "^%s-v?[0-9]+\\." (regexQuoteMeta $.Chart.Name)) (get $labels "helm.sh/chart")) }}
{{- if and $isOwn (ne $instance (include "hikyaku.instance" $)) }}
{{- fail (printf "the StatefulSet %s would be replaced by an empty cluster: set instanceOverride to %q again, or give an additional cluster another alias" .metadata.name $instance) }}
{{- end }}
{{- end }}
{{- end }}
