"""Runs manifests without Kubernetes: each pod is a host of directories.py, and its container is run as the manifest says.

    def work():
        kube = kubernetes(t, documents)            # starts the pods of all workloads
        kube.delete(kube[0]); kube.create("mq")    # with preStop and SIGTERM; a new pod with another address
    apart(t, work)

What a manifest asks for and this does not know is an error, so that nothing passes by being ignored.
"""
import http.server
import json
import os
import re
import secrets
import ssl
import subprocess
import threading
import urllib.parse

from directories import host, lan, listens, program, with_only, write
from harness import equal, poll, require
from subjects import ROOT
from transport import authority

SPACE = "shop"
ACCOUNT = "/run/secrets/kubernetes.io/serviceaccount"
CONTAINER_FIELDS = {"name", "image", "command", "args", "env", "ports", "readinessProbe", "livenessProbe", "lifecycle", "resources",
                    "securityContext", "volumeMounts"}


def of_the_image(instruction):
    with open(os.path.join(ROOT, "deploy", "Containerfile"), encoding="utf-8") as file:
        return re.findall(rf"^{instruction} (.*)$", file.read(), re.M)[-1]


def can_change_user():
    with open("/proc/self/uid_map", encoding="ascii") as file:
        return int(file.read().split()[2]) > 65534


def selects(selector, labels):
    return bool(selector) and selector.items() <= labels.items()


class pod(host):
    search = f"{SPACE}.svc.cluster.local svc.cluster.local cluster.local"

    def take(self, kube, workload):
        self.kube, self.labels = kube, workload["spec"]["template"]["metadata"]["labels"]
        self.spec = workload["spec"]["template"]["spec"]
        (self.container,) = self.spec["containers"]
        require(set(self.container) <= CONTAINER_FIELDS, f"{set(self.container) - CONTAINER_FIELDS} cannot be run")
        self.identity = self.spec.get("securityContext", {})
        self.variables = {"PATH": "/run/image:/usr/bin:/bin", "KUBERNETES_SERVICE_HOST": lan.SERVER, "KUBERNETES_SERVICE_PORT": "443"}
        for one in self.container.get("env", ()):
            self.variables[one["name"]] = one["value"] if "value" in one else {"metadata.name": self.host_name}[one["valueFrom"]["fieldRef"]["fieldPath"]]
        self.variables.update({name: value for name, value in kube.shortened.items() if name in self.variables})
        self.name = self.variables.get("POSTHORN_NODE_NAME", f"posthorn@{self.host_name}")
        self.login = (self.variables["POSTHORN_ACCESS_DEFAULT_USER"], kube.secret["password"]) if "POSTHORN_ACCESS_DEFAULT_USER" in self.variables \
            else ("guest", "guest")
        volumes = {one["name"]: self.volume(one) for one in self.spec.get("volumes", ())}
        volumes.update({one["metadata"]["name"]: self.owned(os.path.join(kube.directory, f"claim-{self.host_name}"), 0o2770)
                        for one in workload["spec"].get("volumeClaimTemplates", ())})
        self.mounts = {"/run/image": os.path.dirname(self.binary), of_the_image("VOLUME"): self.owned(self.data_dir, 0o700, by_group=False),
                       **{one["mountPath"]: volumes[one["name"]] for one in self.container.get("volumeMounts", ())}}
        if self.spec.get("automountServiceAccountToken", True):
            self.mounts[ACCOUNT] = kube.api.account(self.spec.get("serviceAccountName", "default"))
        return self

    def owned(self, path, mode, by_group=True):
        if not os.path.exists(path):
            os.mkdir(path)
        if by_group and "fsGroup" in self.identity and can_change_user():
            os.chown(path, 0, self.identity["fsGroup"])
        os.chmod(path, mode)
        return path

    def volume(self, wanted):
        folder = self.owned(os.path.join(self.directory, "volume-" + wanted["name"]), 0o2777)
        if "emptyDir" not in wanted:
            equal(wanted["secret"]["secretName"], "posthorn", "the secret that the manual makes")
            for key, text in self.kube.secret.items():
                self.owned(write(os.path.join(folder, key), text), wanted["secret"].get("defaultMode", 0o644))
        return folder

    def as_its_user(self):
        if "runAsUser" not in self.identity or not can_change_user():
            return []
        return ["setpriv", "--no-new-privs", "--reuid={runAsUser}".format(**self.identity), "--regid={runAsGroup}".format(**self.identity),
                "--groups={fsGroup}".format(**self.identity)]

    def command(self):
        steps = [step for inner, outer in self.mounts.items() for step in (["mkdir", "-p", inner], ["mount", "--bind", outer, inner])]
        secret_volumes = {one["name"] for one in self.spec.get("volumes", ()) if "secret" in one}  # The kubelet mounts them read-only.
        steps += [["mount", "-o", "remount,bind,ro", one["mountPath"]] for one in self.container.get("volumeMounts", ()) if one["name"] in secret_volumes]
        if self.container.get("securityContext", {}).get("readOnlyRootFilesystem"):
            steps.append(["mount", "-o", "remount,bind,ro", "/"])
        words = self.container.get("command", json.loads(of_the_image("ENTRYPOINT"))) + self.container.get("args", [])
        if words[0] != "posthornd":
            program(words[0])
        return self.confined(self.as_its_user() + words, self.variables, steps)

    def execute(self, words):
        return subprocess.run(["nsenter", f"--target={self.process.pid}", "--mount", "--uts", "--net", *with_only(self.variables),
                               *self.as_its_user(), *words], capture_output=True, text=True, check=False,
                              timeout=self.spec.get("terminationGracePeriodSeconds", 30))

    def port_called(self, name):
        return name if isinstance(name, int) else next(one["containerPort"] for one in self.container["ports"] if one.get("name") == name)

    def passes(self, kind):
        """Probes from outside and without a user, as the kubelet does."""
        if not (probe := self.container.get(kind)):
            return self.is_running()
        if "tcpSocket" in probe:
            return listens(self.host, self.port_called(probe["tcpSocket"]["port"]))
        client = http.client.HTTPConnection(self.host, self.port_called(probe["httpGet"]["port"]), timeout=probe.get("timeoutSeconds", 1))
        try:
            client.request("GET", probe["httpGet"]["path"])
            return 200 <= client.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            return False
        finally:
            client.close()

    def api(self, method, path, body=None, status=200, user=None):
        return super().api(method, path, body, status, user or ":".join(self.login))

    def connect(self, **arguments):
        return super().connect(user=self.login[0], password=self.login[1], **arguments)


class api_server:
    """Stands in for the API: TLS, the tokens of service accounts, the manifest's roles, EndpointSlices and Endpoints."""

    def __init__(self, kube):
        self.kube, self.tokens, self.served = kube, {}, []
        self.root = authority(os.path.join(kube.directory, "authority"))
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.show(self.root)
        outer = self

        class handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):  # pylint: disable=invalid-name
                status, answer = outer.answer(self.path, self.headers.get("Authorization", ""))
                self.send_response(status)
                self.send_header("Transfer-Encoding", "chunked")
                self.end_headers()
                body = json.dumps(answer).encode()
                for part in (body[:50], body[50:], b""):
                    self.wfile.write(b"%x\r\n%s\r\n" % (len(part), part))

            def log_message(self, *_):
                pass

        class listener(http.server.ThreadingHTTPServer):
            def server_bind(self):
                self.socket.bind(self.server_address)  # The base class would look its name up.

            def get_request(self):
                plain, peer = self.socket.accept()
                return outer.context.wrap_socket(plain, server_side=True, do_handshake_on_connect=False), peer

            def handle_error(self, *_):
                pass  # Pods are killed, and refuse certificates.

        threading.Thread(target=listener((lan.SERVER, 443), handler).serve_forever, daemon=True).start()

    def show(self, root, names=f"IP:{lan.SERVER}"):
        self.context.load_cert_chain(*root.issue("api", names=names))

    def account(self, name):
        folder = os.path.join(self.kube.directory, "account-" + name)
        if name not in self.tokens.values():
            require(name == "default" or self.kube.find("ServiceAccount", name), f"there is no service account {name}")
            with open(self.root.certificate, encoding="ascii") as file:
                write(os.path.join(folder, "ca.crt"), file.read())
            write(os.path.join(folder, "namespace"), SPACE)
            self.renew_token(name)
        return folder

    def renew_token(self, name):
        token = secrets.token_urlsafe(600)
        self.tokens = {**{old: whose for old, whose in self.tokens.items() if whose != name}, token: name}
        path = os.path.join(self.kube.directory, "account-" + name, "token")
        os.rename(write(path + ".new", token), path)

    def allows(self, account, group, resource, verb):
        roles = [self.kube.find("Role", binding["roleRef"]["name"]) for binding in self.kube.all("RoleBinding")
                 if {"kind": "ServiceAccount", "name": account} in binding["subjects"]]
        return any(group in rule["apiGroups"] and resource in rule["resources"] and verb in rule["verbs"] for role in roles for rule in role["rules"])

    def answer(self, path, authorization):
        def failure(code, message):
            return code, {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message, "code": code}
        if not (account := self.tokens.get(authorization.removeprefix("Bearer "))):
            return failure(401, "Unauthorized")
        path = urllib.parse.unquote(path)
        if found := re.fullmatch(rf"/apis/discovery.k8s.io/v1/namespaces/{SPACE}/endpointslices\?labelSelector=kubernetes.io/service-name=(.+)", path):
            asked, make = ("discovery.k8s.io", "endpointslices", "list"), self.slices
        elif found := re.fullmatch(rf"/api/v1/namespaces/{SPACE}/endpoints/(.+)", path):
            asked, make = ("", "endpoints", "get"), self.endpoints
        else:
            return failure(404, "the server could not find the requested resource")
        if not self.allows(account, *asked):
            return failure(403, f"{asked[1]} is forbidden to system:serviceaccount:{SPACE}:{account}")
        service = self.kube.find("Service", found[1])
        self.served.append(make(self.kube.behind(service), [{"name": one["name"], "port": one["port"]} for one in service["spec"]["ports"]]))
        return 200, self.served[-1]

    # Both show every pod as not ready, and each in a slice of its own, which is the hardest that the API may do.
    @staticmethod
    def slices(pods, ports):
        return {"kind": "EndpointSliceList", "apiVersion": "discovery.k8s.io/v1", "items": [
            {"addressType": "IPv4", "ports": ports, "endpoints": [
                {"addresses": [each.host], "conditions": {"ready": False}, "targetRef": {"kind": "Pod", "name": each.host_name}}]} for each in pods]}

    @staticmethod
    def endpoints(pods, ports):
        return {"kind": "Endpoints", "apiVersion": "v1", "subsets": [{"ports": ports, "notReadyAddresses": [
            {"ip": each.host, "targetRef": {"kind": "Pod", "name": each.host_name}} for each in pods]}]}


class kubernetes(lan):
    """`shortened` replaces the values of variables, for waits that are too long for a test. Pods run once `apply` is called."""

    def __init__(self, t, documents, shortened=None):
        super().__init__(t)
        os.umask(0o022)
        self.documents, self.shortened, self.pods = documents, shortened or {}, []
        self.secret = {"cluster": secrets.token_hex(32), "password": secrets.token_hex(8)}
        self.api, self.publishing = api_server(self), threading.Lock()
        self.names.start()

    def all(self, *kinds):
        return [each for each in self.documents if each["kind"] in kinds]

    def find(self, kind, name):
        return next((each for each in self.all(kind) if each["metadata"]["name"] == name), None)

    def behind(self, service):
        return [each for each in self.pods if selects(service["spec"]["selector"], each.labels)]

    def publish(self):
        """A service stands for its pods themselves. If it is headless, it has those that are ready, unless it publishes all."""
        with self.publishing:
            self.names.publish({f"{service['metadata']['name']}.{SPACE}.svc.cluster.local": [
                each.host for each in self.behind(service) if service["spec"].get("clusterIP") != "None" or
                service["spec"].get("publishNotReadyAddresses") or each.passes("readinessProbe")] for service in self.all("Service")})

    def create(self, workload_name, pod_name=None):
        workload = self.find("Deployment", workload_name) or self.find("StatefulSet", workload_name)
        made = self.plug(pod, pod_name or f"{workload_name}-{self.t.random.getrandbits(32):08x}").take(self, workload)
        self.pods.append(made)
        self.publish()
        return made.spawn()

    def apply(self, workload_name):
        """Starts the pods of a workload as its controller would, and returns them."""
        if not (stateful := self.find("StatefulSet", workload_name)):
            return [self.create(workload_name) for _ in range(self.find("Deployment", workload_name)["spec"]["replicas"])]
        made = []
        for number in range(stateful["spec"]["replicas"]):
            if made and stateful["spec"].get("podManagementPolicy") != "Parallel":
                self.wait_ready(made[-1:])
            made.append(self.create(workload_name, f"{workload_name}-{number}"))
        return made

    def wait_ready(self, pods):
        for each in pods:
            poll(f"{each} is ready", lambda one=each: one.exited() or one.passes("readinessProbe"), 60)
            require(not each.exited() and each.passes("livenessProbe"), f"{each} does not live")

    def pre_stop(self, one):
        done = one.execute(one.container["lifecycle"]["preStop"]["exec"]["command"])
        equal(done.returncode, 0, f"preStop of {one}: {done.stdout}{done.stderr}")

    def delete(self, one, is_lost=False):
        if is_lost:
            one.kill()
        else:
            equal(one.terminate()[0], 0, f"how {one} ends")
        one.run("ip", "link", "set", "dev", "wire", "down")
        self.pods.remove(one)
        self.publish()
