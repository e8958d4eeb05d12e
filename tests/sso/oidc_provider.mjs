// Runs npm's oidc-provider on loopback: node oidc_provider.mjs PORT REDIRECT_URI SECRET PEOPLE_FILE
import { readFileSync } from "node:fs";
import Provider from "oidc-provider";

const [port, redirect, secret, file] = process.argv.slice(2);
const client = { client_id: "smegmesh", client_secret: secret, redirect_uris: [redirect] };

new Provider(`http://localhost:${port}`, {
  clients: [{ ...client, grant_types: ["authorization_code", "refresh_token"] }],
  claims: { openid: ["sub"], profile: ["preferred_username"], groups: ["groups"] },
  rotateRefreshToken: true,
  findAccount(context, sub) {
    const groups = JSON.parse(readFileSync(file))[sub];
    return groups && { accountId: sub, claims: () => ({ sub, preferred_username: sub, groups }) };
  },
}).listen(port, "127.0.0.1");
