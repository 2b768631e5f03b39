"""OAuth 2 tokens for the tests: `Key` signs any token with the openssl program, and `Provider` runs oidc_provider.cjs."""
import base64
import json
import os
import pathlib
import select
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request

from harness import require, skip
from ports import free_port

AUDIENCE, ISSUER = "posthorn", "tests"
ALL = "posthorn.configure:*/* posthorn.write:*/* posthorn.read:*/*"
BACKEND_FLAGS = ["--auth-backends", "internal,oauth2", "--oauth2-resource-server-id", AUDIENCE, "--oauth2-issuer", ISSUER]
CURVES = {"ES256": ("P-256", 32), "ES384": ("P-384", 48), "ES512": ("P-521", 66)}


def openssl(*arguments, given=b""):
    return subprocess.run(["openssl", *arguments], input=given, capture_output=True, check=True, timeout=120).stdout


def encoded(part):
    """One part of a JWT, from bytes or from a dict, whose members with the value None are left out."""
    if isinstance(part, dict):
        part = json.dumps({name: value for name, value in part.items() if value is not None}).encode()
    return base64.urlsafe_b64encode(part).rstrip(b"=").decode()


def ecdsa_numbers(der, size):
    """Converts OpenSSL's form of an ECDSA signature to a JWT's."""
    rest, out = der[3 if der[1] & 0x80 else 2:], b""
    while rest:
        out += rest[2:2 + rest[1]].lstrip(b"\0").rjust(size, b"\0")
        rest = rest[2 + rest[1]:]
    return out


class Key:
    def __init__(self, kid="first", alg="ES256", pem=None):
        self.kid, self.alg = kid, alg
        kind = ["EC", "-pkeyopt", f"ec_paramgen_curve:{CURVES[alg][0]}"] if alg in CURVES else ["RSA"]
        self.pem = pem or openssl("genpkey", "-algorithm", *kind).decode()

    def public_pem(self):
        return openssl("pkey", "-pubout", given=self.pem.encode())

    def sign(self, message):
        padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] if self.alg.startswith("PS") else []
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(self.pem.encode())
            signature = openssl("dgst", f"-sha{self.alg[2:]}", "-sign", file.name, *padding, given=message.encode())
        return ecdsa_numbers(signature, CURVES[self.alg][1]) if self.alg in CURVES else signature

    def token(self, header=None, **claims):
        """A token that permits everything for an hour, unless the arguments change its claims. None removes a claim."""
        claims = {"iss": ISSUER, "sub": "app", "aud": AUDIENCE, "scope": ALL, "exp": int(time.time()) + 3600, **claims}
        message = encoded({"alg": self.alg, "kid": self.kid, **(header or {})}) + "." + encoded(claims)
        return message + "." + encoded(self.sign(message))


def static_flags(t, *keys):
    """The flags of a node that trusts these keys, and needs no provider."""
    entries = []
    for key in keys:
        path = pathlib.Path(t.directory, f"{key.kid}.pem")
        path.write_bytes(key.public_pem())
        entries.append(f"{key.kid}={path}")
    return [*BACKEND_FLAGS, "--oauth2-signing-keys", ",".join(entries)]


class Provider:
    def __init__(self, t, key=None, tls=None, start=True):
        if not t.suite.options.node_modules:
            raise skip("no --node-modules given")
        self.environment = {**os.environ, "NODE_PATH": os.path.abspath(t.suite.options.node_modules)}
        self.keys, self.tls, self.port, self.process = [key or Key()], tls, free_port(), None
        self.issuer = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        self.log_path = pathlib.Path(t.directory, f"provider-{self.port}.log")
        t.on_exit(self.stop)
        if start:
            self.start()

    def start(self):
        options = json.dumps({"port": self.port, "tls": self.tls, "keys": self.keys}, default=vars)
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(["node", pathlib.Path(__file__).with_name("oidc_provider.cjs"), options], text=True,
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=self.environment)
        self.read_line()

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.communicate()
            self.process = None

    def read_line(self):
        line = select.select([self.process.stdout], [], [], 120)[0] and self.process.stdout.readline()
        require(line, f"the provider does not reply: {self.log_path.read_text(encoding='utf-8')}")
        return line

    def command(self, **command):
        """Sends a command of oidc_provider.cjs, and returns its counters."""
        print(json.dumps(command, default=vars), file=self.process.stdin, flush=True)
        return json.loads(self.read_line())

    def publish(self, *keys):
        self.keys = keys
        self.command(keys=keys)

    def flags(self, timeout="5m"):
        return [*BACKEND_FLAGS, "--oauth2-issuer", self.issuer, "--oauth2-timeout", timeout]

    def token(self, scope=ALL, audience=AUDIENCE):
        """A token that the provider issues to the client "service"."""
        form = urllib.parse.urlencode({"grant_type": "client_credentials", "scope": scope, "resource": f"urn:{audience}"})
        request = urllib.request.Request(f"{self.issuer}/token", form.encode(),
                                         {"Authorization": "Basic " + base64.b64encode(b"service:secret").decode()})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as response:
            return json.load(response)["access_token"]

    def mint(self, key=None, **claims):
        """A token in the provider's name that it would not issue."""
        return (key or self.keys[0]).token(**{"iss": self.issuer, **claims})
