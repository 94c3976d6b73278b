/**
 * An OpenID provider on loopback, in the role of the Kubernetes API server that signs ServiceAccount tokens.
 * MinIO's STS exchanges such a token for temporary credentials that expire with it, so they can last only seconds.
 */

import { createHash, generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

const AUDIENCE = "pika-test";
const KEY_ID = "only";

/** MinIO derives the role's ARN from the audience. */
export function roleArnIn(region: string): string {
  return `arn:minio:iam:${region}::role/${createHash("sha1").update(AUDIENCE).digest("base64url")}`;
}

export interface TokenIssuer {
  /** The variables that make MinIO trust this provider, and let the holders of its tokens read and write. */
  readonly minioEnv: Readonly<Record<string, string>>;
  issue(lifeSeconds: number): string;
  close(): void;
}

export async function startTokenIssuer(): Promise<TokenIssuer> {
  const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const keys = [{ ...publicKey.export({ format: "jwk" }), kid: KEY_ID, alg: "RS256", use: "sig" }];
  const server = createServer((request, response) => {
    const body = request.url === "/keys" ? { keys } : { issuer, jwks_uri: `${issuer}/keys` };
    response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const encode = (part: object) => Buffer.from(JSON.stringify(part)).toString("base64url");
  return {
    minioEnv: {
      MINIO_IDENTITY_OPENID_CONFIG_URL: `${issuer}/.well-known/openid-configuration`,
      MINIO_IDENTITY_OPENID_CLIENT_ID: AUDIENCE,
      MINIO_IDENTITY_OPENID_ROLE_POLICY: "readwrite",
    },
    issue: (lifeSeconds) => {
      const claims = { iss: issuer, aud: AUDIENCE, sub: "archiver", exp: Math.ceil(Date.now() / 1000) + lifeSeconds };
      const signed = `${encode({ alg: "RS256", typ: "JWT", kid: KEY_ID })}.${encode(claims)}`;
      return `${signed}.${sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`;
    },
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}
