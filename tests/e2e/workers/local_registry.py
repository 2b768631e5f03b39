"""An npm registry on loopback. It has only the SDK's installed dependencies, so no test can fetch another package."""
import http.server
import io
import json
import tarfile
import threading
import urllib.parse

from typescript_sdk import SDK


class _handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        name = urllib.parse.unquote(self.path[1:])
        self.server.requested.append(name)
        body = self.body_of(name)
        self.send_response(200 if body else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def body_of(self, name):
        packages = json.loads((SDK / "package-lock.json").read_bytes())["packages"]
        if name.endswith(".tgz") and name[:-4] in packages:
            archive = io.BytesIO()
            with tarfile.open(fileobj=archive, mode="w:gz", compresslevel=0) as tar:
                tar.add(SDK / name[:-4], "package")
            return archive.getvalue()
        versions = {each["version"]: {**json.loads((SDK / path / "package.json").read_bytes()),
                                      "dist": {"tarball": f"http://{self.headers['Host']}/{path}.tgz"}}
                    for path, each in packages.items() if path.endswith("node_modules/" + name) and (SDK / path).is_dir()}
        return json.dumps({"name": name, "versions": versions}).encode() if versions else b""

    def log_message(self, *_):
        pass


def serve_registry(port):
    """Serves until the process ends. Returns the list to which it appends each requested name."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), _handler)
    server.requested = []
    server.socket.listen(128)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.requested
