# Three nodes without volumes or lasting names, which find each other through etcd: docs/operating/kubernetes.md. What is not replicated
# goes with its pod, and so does everything if two pods are lost at once. They need a secret first:
#
#   kubectl create secret generic posthorn --from-literal=cluster="$(openssl rand -hex 32)" --from-literal=password="$(openssl rand -hex 24)"
#   kubectl apply -f deployment-etcd.yaml
#
# This etcd needs no volume, since nodes put their keys again when it has lost them. Leave it out if you have one.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mq-etcd
spec:
  replicas: 1
  # Two of them at a time would have different lists.
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: mq-etcd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mq-etcd
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 10002, runAsGroup: 10002, fsGroup: 10002, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: etcd
          image: etcd:latest  # stands for the name that etcd 3.4 or later has in your registry
          command: [etcd]
          args:
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://mq-etcd:2379
            - --auto-compaction-retention=1
          ports:
            - {name: client, containerPort: 2379}
          readinessProbe:
            httpGet: {path: /health, port: client}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
      volumes:
        - {name: data, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata:
  name: mq-etcd
spec:
  selector:
    app.kubernetes.io/name: mq-etcd
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: v1
kind: Service
metadata:
  name: mq
spec:
  selector:
    app.kubernetes.io/name: mq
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
  name: mq
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: mq
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mq
spec:
  replicas: 3
  # A new pod is a member before an old one gives its replicas away.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: mq
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mq
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The replicas of a pod have to be copied within this time.
      terminationGracePeriodSeconds: 600
      securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: mq
      containers:
        - name: mq
          image: posthorn:latest  # is made from deploy/Containerfile
          env:
            # - {name: POSTHORN_MQTT_LISTEN, value: "*:1883"}
            # - {name: POSTHORN_STOMP_LISTEN, value: "*:61613"}
            - {name: POSTHORN_CLUSTER_LISTEN, value: "*:25672"}
            - {name: POSTHORN_CLUSTER_DISCOVERY, value: "etcd:http://mq-etcd:2379/mq/nodes"}
            - {name: POSTHORN_CLUSTER_EXPECTED_NODES, value: "3"}  # is the same as `replicas`
            - {name: POSTHORN_CLUSTER_FORGET_AFTER, value: 30 s}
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
          # There is no livenessProbe: its restart would run preStop, too, and the node would come back outside of its cluster.
          readinessProbe:
            httpGet: {path: /api/health/checks/ready-to-serve-clients, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          # The pod never comes back, so it does more than drain: it leaves, as soon as others have its replicas.
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, "while posthorn health && ! posthorn cluster leave --force; do sleep 1; done"]
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/posthorn}
            - {name: secret, mountPath: /run/secrets/posthorn, readOnly: true}
      volumes:
        - {name: data, emptyDir: {}}
        - name: secret
          secret: {secretName: posthorn, defaultMode: 0440}
