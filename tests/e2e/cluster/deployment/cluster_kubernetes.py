"""The manifests of deploy/kubernetes and of the manual: checked against the API's models, and run as they stand (pods.py)."""
import concurrent.futures
import copy
import importlib
import os
import re
import time

from behaviours_stage import bodies, got, publish
from directories import logged
from harness import equal, poll, require, skip
from machines import apart
from pods import ROOT, kubernetes, selects
from transport import authority

BARE = """{apiVersion: apps/v1, kind: Deployment, metadata: {name: mq}, spec: {replicas: 3, selector: {matchLabels: {app: mq}},
  template: {metadata: {labels: {app: mq}}, spec: {containers: [{name: mq, image: "mq:latest", ports: [{containerPort: 5672}]}]}}}}"""
GROUPS = {"apps/v1": "AppsV1Api", "v1": "CoreV1Api", "policy/v1": "PolicyV1Api", "rbac.authorization.k8s.io/v1": "RbacAuthorizationV1Api"}
PLAIN = {"str": str, "int": int, "bool": bool, "object": (int, str)}  # The last stands for a port or a share here.


def module(name):
    try:
        return importlib.import_module(name)
    except ImportError:
        raise skip(f"there is no python3-{name.split('.')[0]}") from None


def documents(name):
    if name == "bare":
        return [module("yaml").safe_load(BARE)]
    with open(os.path.join(ROOT, "docs/operating/kubernetes.md" if name == "manual" else f"deploy/kubernetes/{name}.yaml"), encoding="utf-8") as file:
        text = file.read()
    return list(module("yaml").safe_load_all(re.search(r"```yaml\n(.*?)```", text, re.S)[1] if name == "manual" else text))


def faults(value, kind, path):
    """Walks the value along the models that Kubernetes generates from its OpenAPI document."""
    listed, mapped = re.fullmatch(r"list\[(.*)\]", kind), re.fullmatch(r"dict[(\[]str, (.*)[)\]]", kind)
    if not isinstance(value, PLAIN.get(kind, list if listed else dict)) or isinstance(value, bool) != (kind == "bool"):
        yield f"{path} is no {kind}"
    elif listed or mapped:
        for key, item in enumerate(value) if listed else value.items():
            yield from faults(item, (listed or mapped)[1], f"{path}[{key}]")
    elif kind not in PLAIN:
        model = getattr(module("kubernetes.client"), kind)
        fields = {written: field for field, written in model.attribute_map.items()}
        for key, item in value.items():
            yield from faults(item, model.openapi_types[fields[key]], f"{path}.{key}") if key in fields else [f"{path}.{key} is unknown"]
        try:
            model(**{fields[key]: item for key, item in value.items() if key in fields})
        except ValueError as lack:
            yield f"{path}: {lack}"


def faults_of(all_documents):
    found = []
    templates = [each["spec"]["template"] for each in all_documents if "template" in each.get("spec", ())]
    for each in all_documents:
        kind, spec = each["kind"], each.get("spec", {})
        verb = "create_namespaced" + re.sub("[A-Z]", lambda letter: "_" + letter[0].lower(), kind)
        if not hasattr(getattr(module("kubernetes.client"), GROUPS.get(each["apiVersion"], ""), None), verb):
            found.append(f"{each['apiVersion']} has no {kind}")
            continue
        found += faults(each, "V1" + kind, kind)
        if "selector" in spec:
            chosen = [one for one in templates if selects(spec["selector"].get("matchLabels", spec["selector"]), one["metadata"]["labels"])]
            ports = {port.get("name") for one in chosen for port in one["spec"]["containers"][0]["ports"]}
            found += [f"{kind} selects {len(chosen)} kinds of pods"] * (len(chosen) != 1)
            found += [f"{kind} leads to no port" for port in spec.get("ports", ()) if port["targetPort"] not in ports]
    return found


def test_the_manifests_fit_the_api_and_the_check_can_fail(t):
    names = [name[:-5] for name in os.listdir(os.path.join(ROOT, "deploy", "kubernetes"))] + ["manual", "bare"]
    for name in names:
        equal(faults_of(documents(name)), [], name)
    sound = documents("statefulset")

    def container(all_documents):
        return all_documents[-1]["spec"]["template"]["spec"]["containers"][0]
    for said, spoil in (("prestop is unknown", lambda d: container(d)["lifecycle"].update(prestop={})),
                        ("value is no str", lambda d: container(d)["env"][3].update(value=3)),
                        ("replicas is no int", lambda d: d[-1]["spec"].update(replicas="3")),
                        ("`container_port`", lambda d: container(d)["ports"][0].pop("containerPort")),
                        ("v1 has no StatefulSet", lambda d: d[-1].update(apiVersion="v1")),
                        ("selects 0", lambda d: d[-2]["spec"]["selector"]["matchLabels"].update(app="other")),
                        ("leads to no port", lambda d: container(d)["ports"].pop(0))):
        spoil(spoiled := copy.deepcopy(sound))
        require(any(said in one for one in faults_of(spoiled)), f"{said}: {faults_of(spoiled)}")
    t.note(f"{sum(len(documents(name)) for name in names)} objects against the models of client {module('kubernetes').__version__}; 7 mistakes found")


def test_no_manifest_creates_guest(t):
    """Behind a sidecar or `kubectl port-forward`, every client comes from loopback."""
    for name in [name[:-5] for name in os.listdir(os.path.join(ROOT, "deploy", "kubernetes"))] + ["manual"]:
        container = [each for each in documents(name) if "template" in each.get("spec", ())][-1]["spec"]["template"]["spec"]["containers"][0]
        variables = {each["name"]: each.get("value") for each in container["env"]}
        equal(variables.get("POSTHORN_ACCESS_DEFAULT_USER"), "admin", name)


def members(node):
    return sorted(each["name"] for each in node.api("GET", "cluster")["nodes"])


def wait_replicated(pods):
    """Waits until these pods are the members, and every group has its three voters on them."""
    names = sorted(each.name for each in pods)

    def is_whole():
        view = pods[0].api("GET", "cluster")
        return sorted(each["name"] for each in view["nodes"]) == names and view["groups"] and all(
            sorted(one["node"] or "" for one in group["replicas"] if one["votes"]) == names for group in view["groups"])
    poll(f"{names} are the members, and have all replicas", is_whole, 90, 0.1)


def send(node, *messages):
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("orders", durable=True)
        publish(channel, "orders", *messages)


def received(node):
    with node.connect() as connection:
        return bodies(got(connection.channel(), "orders"))


def formed(kube, pods):
    kube.wait_ready(pods)
    return kube.wait_formed(pods)


def test_the_statefulset_forms_drains_and_comes_back_at_other_addresses(t):
    manifest = documents("statefulset")

    def work():
        kube, since = kubernetes(t, manifest), time.monotonic()
        pods = kube.apply("posthorn")
        first = formed(kube, pods)
        t.note(f"three pods were one cluster after {time.monotonic() - since:.2f} s")
        equal([each["address"] for each in first["nodes"]], [f"{each.host}:25672" for each in pods])
        pods[0].api("GET", "whoami", status=401, user="guest:guest")
        send(pods[0], b"before")
        wait_replicated(pods)
        kube.pre_stop(pods[0])
        require(not pods[0].passes("readinessProbe") and pods[0].passes("livenessProbe"), "a drained pod lives, and is not ready")
        equal([group["id"] for group in pods[0].api("GET", "cluster")["groups"] if group["leader"] == pods[0].name], [], "groups that it leads")
        kube.delete(pods[0])
        send(pods[1], b"meanwhile")
        pods[0] = kube.create("posthorn", "posthorn-0")
        formed(kube, pods)
        for each in pods:
            kube.delete(each, is_lost=True)
        pods = kube.apply("posthorn")
        last = formed(kube, pods)
        equal(*([view["id"], *(each["number"] for each in view["nodes"])] for view in (last, first)), "the cluster and its members")
        equal(received(pods[2]), [b"before", b"meanwhile"])
        equal(list(faults(kube.api.served[-1], "V1EndpointSliceList", "the stand-in's answer")), [])
    module("kubernetes.client")
    apart(t, work)


def test_the_api_is_not_trusted_blindly_and_its_refusals_are_told(t):
    manifest = documents("statefulset")

    def work():
        kube = kubernetes(t, manifest, {"POSTHORN_CLUSTER_EXPECTED_NODES": "1"})
        rule = kube.find("Role", "posthorn-discovery")["rules"][0]
        rule["verbs"] = []
        kube.api.show(kube.api.root, names="DNS:elsewhere.test")
        one = kube.create("posthorn", "posthorn-0")
        logged(one, "its certificate is not accepted (IP address mismatch)")
        require(one.passes("livenessProbe") and not one.passes("readinessProbe"), "a pod that waits lives, and is not ready")
        kube.api.show(authority(os.path.join(t.directory, "stranger")))
        one.kill()
        logged(one.spawn(), "its certificate is not accepted (unable to")
        kube.api.show(kube.api.root)
        one.kill()
        logged(one.spawn(), "status 403: endpointslices is forbidden to system:serviceaccount:shop:posthorn; the pod's service account needs a role")
        tokens = list(kube.api.tokens)
        kube.api.renew_token("posthorn")
        rule.update(apiGroups=[""], resources=["endpoints"], verbs=["get"])
        formed(kube, [one])
        equal(list(faults(kube.api.served[-1], "V1Endpoints", "the stand-in's answer")), [])
        require(not any(token[:20] in one.log() for token in [*tokens, *kube.api.tokens]), "a token is in the log")
    module("kubernetes.client")
    apart(t, work)


def lose_one(t, kube, pods, is_lost=True):
    """A pod goes without preStop and with all that it has, and another one with another name comes for it."""
    lost, since = pods.pop(0), time.monotonic()
    kube.delete(lost, is_lost)
    pods.append(kube.create("mq"))
    kube.wait_ready(pods)
    wait_replicated(pods)
    require(any(f"'{lost.name}' was forgotten" in each.log() for each in pods), "no log says who was forgotten")
    t.note(f"a pod was forgotten, and its replicas were made anew, after {time.monotonic() - since:.1f} s")


def roll_out(kube, old):
    """As in Kubernetes, the next pod does not wait for the end of the one before. Nor does it wait for minReadySeconds here."""
    new, ending = [], []
    with concurrent.futures.ThreadPoolExecutor(len(old)) as kubelets:
        for each in old:
            new.append(kube.create("mq"))
            kube.wait_ready(new[-1:])
            ending.append(kubelets.submit(lambda one: (kube.pre_stop(one), kube.delete(one)), each))
    for each in ending:
        each.result()
    return new


def shortened(t):
    return {} if t.rounds(0) else {"POSTHORN_CLUSTER_FORGET_AFTER": "500 ms"}


def test_the_deployment_with_etcd_outlasts_all_of_its_pods(t):
    manifest = documents("deployment-etcd")

    def work():
        kube = kubernetes(t, manifest, shortened(t))
        pods = kube.apply("mq")
        logged(pods[0], "fails and is retried")
        kube.wait_ready(kube.apply("mq-etcd"))
        founded = formed(kube, pods)["id"]
        send(pods[0], b"first")
        wait_replicated(pods)
        for _ in range(t.rounds(1)):
            since = time.monotonic()
            pods = roll_out(kube, pods)
            wait_replicated(pods)
            t.note(f"all three pods were replaced in {time.monotonic() - since:.1f} s")
        lose_one(t, kube, pods, is_lost=bool(t.rounds(0)))  # The lease of a killed pod lasts 10 s.
        equal(formed(kube, pods)["id"], founded)
        equal(received(pods[-1]), [b"first"])
    apart(t, work)


def test_a_bare_deployment_is_three_brokers_and_the_manual_makes_one_of_it(t):
    bare, manual = documents("bare"), documents("manual")

    def work():
        kube = kubernetes(t, bare, shortened(t))
        for each in kube.apply("mq"):
            each.wait_ready()
            equal(members(each), [each.name])
            kube.delete(each)
        kube.documents = manual
        pods = kube.apply("mq")
        formed(kube, pods)
        send(pods[0], b"kept")
        wait_replicated(pods)
        lose_one(t, kube, pods)
        equal(received(pods[-1]), [b"kept"])
    apart(t, work)
