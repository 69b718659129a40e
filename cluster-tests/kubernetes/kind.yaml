# A kind cluster for the Kubernetes tests: one host per Hikyaku node, and the tests' NodePort on loopback.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
  - role: control-plane
    extraPortMappings:
      - { containerPort: 30324, hostPort: 30324, listenAddress: 127.0.0.1 }
  - role: worker
    labels: { topology.kubernetes.io/zone: a }
  - role: worker
    labels: { topology.kubernetes.io/zone: b }
  - role: worker
    labels: { topology.kubernetes.io/zone: c }
