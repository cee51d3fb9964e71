# kubectl apply -k packaging/kubernetes/cluster
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [tidewire.yaml]
# A new configuration has a new name, so that the nodes restart with it.
configMapGenerator:
  - {name: tidewire, files: [tidewire.yaml=config.yaml]}
# Where you keep the image.
images:
  - {name: tidewire, newName: registry.example.com/tidewire, newTag: 0.1.0}
