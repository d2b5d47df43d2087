# Host machines for replicas as the pods of a StatefulSet, each on a node of its own.
#
#   kubectl apply -f scripts/kubernetes.yaml
#   kubectl rollout status statefulset/quorumlab --timeout=2m
#   qlab run floor --launcher 'kubectl exec -i {host} --' --hosts quorumlab-0,quorumlab-1,quorumlab-2,quorumlab-3
#   kubectl delete -f scripts/kubernetes.yaml
#
# qlab copies itself to the pods, so it must run on Linux. From macOS, build the image of the Dockerfile, add kubectl to it, and run qlab
# in that container. The pods can use the same image, which gives them the right C library.
#
# The load comes from the pods after those that the replicas need. A pod cannot raise the limits of socket buffers, so do that on the nodes:
#
#   sudo sysctl -w net.core.rmem_max=4194304 net.core.wmem_max=4194304
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorumlab
spec:
  serviceName: quorumlab
  replicas: 4
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: quorumlab
  template:
    metadata:
      labels:
        app: quorumlab
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: quorumlab
      containers:
        - name: host
          # Any image whose C library is at least as new as that of the machine where qlab was built.
          image: debian:trixie-slim
          command: ["sleep", "infinity"]
          volumeMounts:
            - name: journals
              mountPath: /var/tmp
      volumes:
        # On the disk of the node.
        - name: journals
          emptyDir: {}
