{{- /*
Makes `helm uninstall` refuse while claims are in use. Helm begins by deleting the object that has the name of its hook, and
the API server denies that while the driver has a VolumeAttachment. A Job would need a working image, only Helm's newer
versions print its output, and its failure leaves the release in the state `uninstalling`, in which Helm refuses upgrades.

The operator creates that object (kube_operator/uninstall_guard.py). If it has not, Helm is denied the deletion of its own.
The policy relies on the API server's Node authorizer, which keeps the cache of attachments current between installations.
*/}}
{{- with include "curve.uninstallGuard" . }}
{{- $policy := printf "%s-%s" $.Release.Namespace . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
spec:
  paramKind: { apiVersion: storage.k8s.io/v1, kind: VolumeAttachment }
  matchConstraints:
    namespaceSelector:
      matchLabels: { kubernetes.io/metadata.name: {{ quote $.Release.Namespace }} }
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], resources: [configmaps], resourceNames: [{{ . }}], operations: [DELETE] }
  validations:
    # No Pod uses an attachment that is being deleted. A namespace that is being deleted would be held for ever.
    - expression: >-
        params.spec.attacher != {{ quote $.Values.csi.driverName }} || has(params.metadata.deletionTimestamp)
        || has(namespaceObject.metadata.deletionTimestamp)
      reason: Forbidden
      messageExpression: >-
        "Claims of Curve are in use, for example on the node " + params.spec.nodeName + ", and an uninstall would make their
        I/O fail. Nothing was changed. Stop their Pods, and repeat the command. `kubectl get volumeattachments` lists the
        volumes. To insist, run: helm uninstall {{ $.Release.Name }} -n {{ $.Release.Namespace }} --no-hooks"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
spec:
  policyName: {{ $policy }}
  paramRef: { selector: {}, parameterNotFoundAction: Allow }
  validationActions: [Deny]
{{- end }}
