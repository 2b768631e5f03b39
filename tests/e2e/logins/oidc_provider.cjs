// An OpenID provider on loopback: npm's oidc-provider, which issues JWT access tokens for the audience "posthorn".
//
// usage: NODE_PATH=... node oidc_provider.cjs [JSON]     JSON: {"port", "tls": {"cert", "key"}} and any command below
//
// It prints its issuer URL, and ends when its input closes. Each input line is a command in JSON, and gets a line with counters:
//   {"keys": [{"kid", "alg", "pem"}]}    publishes these keys, and signs with the first
//   {"lifetime": SECONDS}                of new access tokens
//   {"fault": {"status", "body"}}        responds so to every request; "hang" delays all responses, and null ends the fault
//
// The clients are "service" (client credentials), and "dashboard" (public) and "confidential" (authorization code with PKCE).
// Every password and client secret is "secret".
const crypto = require("node:crypto");
const { once } = require("node:events");
const readline = require("node:readline");
const { text } = require("node:stream/consumers");
const { pathToFileURL } = require("node:url");

const RESOURCE = "urn:posthorn";
const SCOPES_OF_USER = new Map([
  ["admin", "posthorn.tag:administrator posthorn.configure:*/* posthorn.write:*/* posthorn.read:*/*"],
  ["viewer", "posthorn.tag:monitoring posthorn.read:*/*"],
  ["nobody", ""],
]);
const BROWSER_CLIENT = {
  application_type: "native", // The port of a loopback redirect is then free.
  redirect_uris: ["http://127.0.0.1/api/oauth/callback", "http://localhost/api/oauth/callback"],
  post_logout_redirect_uris: ["http://127.0.0.1/"],
};
const CLIENTS = [
  { client_id: "service", client_secret: "secret", grant_types: ["client_credentials"], redirect_uris: [], response_types: [] },
  { client_id: "dashboard", token_endpoint_auth_method: "none", ...BROWSER_CLIENT },
  { client_id: "confidential", client_secret: "secret", ...BROWSER_CLIENT },
];

const state = { port: 0, lifetime: 3600, fault: null, ...JSON.parse(process.argv[2] ?? "{}") };

// The package's own pages load fonts from the internet.
const page = (body) => `<!doctype html><title>Test provider</title><link rel="icon" href="data:,">${body}`;

function privateKeys() {
  state.keys ??= [{
    kid: "first",
    alg: "ES256",
    pem: crypto.generateKeyPairSync("ec", { namedCurve: "P-256", privateKeyEncoding: { type: "pkcs8", format: "pem" } }).privateKey,
  }];
  return state.keys.map(({ kid, alg, pem }) => ({ ...crypto.createPrivateKey(pem).export({ format: "jwk" }), kid, alg }));
}

function configuration() {
  const keys = privateKeys();
  const { kid, alg } = keys[0];
  const lifetime = () => state.lifetime;
  return {
    jwks: { keys },
    clients: CLIENTS.map((client) => ({ ...client, id_token_signed_response_alg: alg })),
    enabledJWA: { idTokenSigningAlgValues: [alg] },
    cookies: { keys: [crypto.randomUUID()] },
    claims: { openid: ["sub"], profile: ["name"] },
    pkce: { required: () => true },
    ttl: { AccessToken: lifetime, ClientCredentials: lifetime, AuthorizationCode: 600, IdToken: 3600, Grant: 3600, Interaction: 3600, Session: 3600 },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
    renderError: (context, error) => { context.body = error; },
    // A user gets the scopes of its role, whichever ones the client has requested.
    formats: { customizers: { jwt: (_, token, jwt) => { jwt.payload.scope = SCOPES_OF_USER.get(token.accountId) ?? jwt.payload.scope; } } },
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      rpInitiatedLogout: {
        logoutSource: (context, form) => { context.body = page(`${form}<button form="op.logoutForm" name="logout" value="yes">Sign out</button>`); },
        postLogoutSuccessSource: (context) => { context.body = page("Signed out"); },
      },
      resourceIndicators: {
        defaultResource: () => RESOURCE,
        useGrantedResource: () => true,
        getResourceServerInfo: (context, resource) => (
          { audience: resource.replace("urn:", ""), scope: context.oidc.params.scope ?? "", accessTokenFormat: "jwt", jwt: { sign: { kid, alg } } }),
      },
    },
  };
}

async function logIn(provider, request, response) {
  const { params, prompt, session } = await provider.interactionDetails(request, response);
  const form = new URLSearchParams(await text(request));
  // The package asks for consent each time for a native client. A user who is logged in gives it at once.
  const accountId = prompt.name === "consent" ? session.accountId : form.get("password") === "secret" && form.get("login");
  if (!SCOPES_OF_USER.has(accountId)) {
    response.setHeader("Content-Type", "text/html");
    response.end(page('<form method="post"><input name="login"><input name="password" type="password"><button>Sign in</button></form>'));
    return;
  }
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  grant.addResourceScope(params.resource ?? RESOURCE, params.scope);
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

async function main() {
  console.info = console.error; // The package prints notices, and the standard output is for replies.
  const { default: Provider } = await import(pathToFileURL(require.resolve("oidc-provider")));
  const scheme = state.tls ? "https" : "http";
  const server = require(`node:${scheme}`).createServer(state.tls ?? {}).listen(state.port, "127.0.0.1");
  await once(server, "listening");
  const issuer = `${scheme}://127.0.0.1:${server.address().port}`;
  let provider = new Provider(issuer, configuration());
  let fetches = 0;
  const delayed = [];

  function serve(request, response) {
    if (state.fault === "hang") return delayed.push([request, response]);
    if (state.fault) return response.writeHead(state.fault.status).end(state.fault.body);
    if (request.url === "/jwks") fetches += 1;
    if (!request.url.startsWith("/interaction/")) return provider.callback()(request, response);
    return logIn(provider, request, response).catch((error) => response.writeHead(400).end(String(error)));
  }
  server.on("request", serve);
  console.log(issuer);

  for await (const line of readline.createInterface({ input: process.stdin })) {
    const command = JSON.parse(line);
    Object.assign(state, command);
    if (command.keys) provider = new Provider(issuer, configuration());
    for (const exchange of delayed.splice(0)) serve(...exchange);
    console.log(JSON.stringify({ fetches, delayed: delayed.length }));
  }
  process.exit(0);
}

main();
