{{/*
Refuses to put data on the disks of nodes that a provider replaces. The operator decides the same where a
template cannot look (kube_operator/managed_nodes.py); tests/deploy/test_checks.py holds the lists equal.
*/}}

{{- define "curve.managers" -}}
kubernetes.azure.com/cluster: AKS
cloud.google.com/gke-nodepool: GKE
eks.amazonaws.com/nodegroup: EKS
alpha.eksctl.io/nodegroup-name: EKS
karpenter.sh/nodepool: Karpenter
doks.digitalocean.com/node-pool: DOKS
kops.k8s.io/instancegroup: kOps
cluster.x-k8s.io/machine: Cluster API
{{- end -}}

{{- define "curve.networkProvisioners" -}}
- pd.csi.storage.gke.io
- ebs.csi.aws.com
- ebs.csi.eks.amazonaws.com
- disk.csi.azure.com
- dobs.csi.digitalocean.com
- cinder.csi.openstack.org
- csi.vsphere.vmware.com
- csi.hetzner.cloud
- kubernetes.io/aws-ebs
{{- end -}}

{{/* The program that replaces this Node. Empty: none. */}}
{{- define "curve.manager" -}}
{{- $marks := merge (dict) (default dict .metadata.labels) (default dict .metadata.annotations) -}}
{{- /* Rancher gives this to the user's own machines, which it never replaces. */ -}}
{{- if get $marks "cluster.x-k8s.io/machine" | hasPrefix "custom-" }}{{ $_ := unset $marks "cluster.x-k8s.io/machine" }}{{ end -}}
{{- $declared := get $marks "curve.storage/managed" | lower -}}
{{- $manager := eq $declared "true" | ternary "a program" "" -}}
{{- range $key, $name := include "curve.managers" . | fromYaml -}}
{{- if and (hasKey $marks $key) (ne $declared "false") }}{{ $manager = $name }}{{ end -}}
{{- end -}}
{{- $manager -}}
{{- end -}}

{{- define "curve.refuseManagedNodes" -}}
{{- $classes := (lookup "storage.k8s.io/v1" "StorageClass" "" "").items -}}
{{- $network := "" -}}
{{- range $provisioner := include "curve.networkProvisioners" . | fromYamlArray -}}
{{- range $classes }}{{ if eq .provisioner $provisioner }}{{ $network = $network | default .metadata.name }}{{ end }}{{ end -}}
{{- end -}}
{{- $local := list (include "curve.hostClass" .) -}}
{{- range $classes -}}
{{- if regexMatch "no-provisioner|local|topolvm|hostpath" .provisioner }}{{ $local = append $local .metadata.name }}{{ end -}}
{{- end -}}
{{- $nodes := (lookup "v1" "Node" "" "").items -}}
{{- range $need := include "curve.needs" . | fromYamlArray -}}
{{- if and .component (has (include "curve.claimClass" (dict "root" $ "component" .component)) $local) -}}
{{- range $nodes -}}
{{- $manager := include "curve.manager" . -}}
{{- if and $manager (include "curve.admits" (dict "node" . "scheduling" $need.scheduling)) -}}
{{- $class := $network | default "CLASS" -}}
{{- fail (printf "The %s would use the local disks of nodes that %s replaces, such as %s. All data is lost if it deletes nodes faster than Curve can copy them. Use a class of network disks: --set metaserver.storageClassName=%s,chunkserver.storageClassName=%s. To accept the risk instead: --set acceptLocalDisks=true. If no program replaces these machines, give their nodes the label curve.storage/managed=false. See docs/guides/kubernetes.md, Managed nodes." $need.name $manager .metadata.name $class $class) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
