# Three nodes with volumes, which find each other through the API of Kubernetes: docs/operating/kubernetes.md. They need a secret first:
#
#   kubectl create secret generic posthorn --from-literal=cluster="$(openssl rand -hex 32)" --from-literal=password="$(openssl rand -hex 24)"
#   kubectl apply -f statefulset.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: posthorn
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: posthorn-discovery
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: posthorn-discovery
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: posthorn-discovery
subjects:
  - kind: ServiceAccount
    name: posthorn
---
# Nodes find each other by this service. A new node is ready only when it has found the others, so all pods are published.
apiVersion: v1
kind: Service
metadata:
  name: posthorn-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: posthorn
  ports:
    - {name: cluster, port: 25672, targetPort: cluster}
---
# Clients connect to this one.
apiVersion: v1
kind: Service
metadata:
  name: posthorn
spec:
  selector:
    app.kubernetes.io/name: posthorn
  ports:
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: http, port: 15672, targetPort: http}
    # These need POSTHORN_MQTT_LISTEN and POSTHORN_STOMP_LISTEN below.
    # - {name: mqtt, port: 1883}
    # - {name: stomp, port: 61613}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: posthorn
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: posthorn
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: posthorn
spec:
  replicas: 3
  serviceName: posthorn-nodes
  # One after the other, the first pod would wait for the second for ever.
  podManagementPolicy: Parallel
  # A node that is back is ready when its replicas have caught up. Its clients get this much more time to reconnect.
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: posthorn
  template:
    metadata:
      labels:
        app.kubernetes.io/name: posthorn
    spec:
      serviceAccountName: posthorn
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: posthorn
      containers:
        - name: posthorn
          image: posthorn:latest  # is made from deploy/Containerfile
          env:
            - name: POSTHORN_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # - {name: POSTHORN_MQTT_LISTEN, value: "*:1883"}
            # - {name: POSTHORN_STOMP_LISTEN, value: "*:61613"}
            - {name: POSTHORN_CLUSTER_LISTEN, value: "*:25672"}
            - {name: POSTHORN_CLUSTER_DISCOVERY, value: "kubernetes:posthorn-nodes"}
            - {name: POSTHORN_CLUSTER_EXPECTED_NODES, value: "3"}  # is the same as `replicas`
            - {name: POSTHORN_CLUSTER_SECRET_FILE, value: /run/secrets/posthorn/cluster}
            - {name: POSTHORN_ACCESS_DEFAULT_USER, value: admin}
            - {name: POSTHORN_ACCESS_DEFAULT_PASSWORD_FILE, value: /run/secrets/posthorn/password}
            # The command line logs in with these two, also in preStop.
            - {name: POSTHORN_USER, value: admin}
            - {name: POSTHORN_PASSWORD_FILE, value: /run/secrets/posthorn/password}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: http, containerPort: 15672}
            - {name: metrics, containerPort: 15692}
            - {name: cluster, containerPort: 25672}
          readinessProbe:
            httpGet: {path: /api/health/checks/ready-to-serve-clients, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          # This is answered from the first moment, so no node is killed while it reads its store or waits for the others.
          livenessProbe:
            tcpSocket: {port: http}
            initialDelaySeconds: 10
            periodSeconds: 10
            failureThreshold: 6
          lifecycle:
            preStop:
              exec:
                command: [posthorn, cluster, drain]
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/posthorn}
            - {name: secret, mountPath: /run/secrets/posthorn, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: posthorn, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
