/**
 * A fake S3 server with TLS that keeps its objects in memory. It implements only the requests of the archiver and of restores,
 * and does not check signatures. A real S3 server takes longer to start than a whole step, so only other tests use one.
 */

import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import { TestCa } from "../../support/network/certificates.ts";
import { startForwardProxy } from "../../support/network/forward-proxy.ts";
import { ARCHIVE } from "../plan/fields.ts";
import { type Spec, secret, valueAt } from "../plan/setup.ts";

type Objects = Map<string, { readonly bytes: Buffer; readonly time: string }>;

/** The objects in the bucket. The fault `lose-archive` deletes some of them. */
export const s3Objects: Objects = new Map();

function list(objects: Objects, query: URLSearchParams): string {
  const [prefix, delimiter] = [query.get("prefix") ?? "", query.get("delimiter")];
  const keys = [...objects.keys()].filter((key) => key.startsWith(prefix) && key > (query.get("start-after") ?? ""));
  const entries = keys.toSorted().map((key) => {
    const end = delimiter ? key.indexOf(delimiter, prefix.length) : -1;
    if (end >= 0) return `<CommonPrefixes><Prefix>${key.slice(0, end + 1)}</Prefix></CommonPrefixes>`;
    const { bytes, time } = objects.get(key) ?? {};
    return `<Contents><Key>${key}</Key><Size>${bytes?.length}</Size><LastModified>${time}</LastModified></Contents>`;
  });
  return `<ListBucketResult><Name>archive</Name><IsTruncated>false</IsTruncated><KeyCount>${new Set(entries).size}</KeyCount>${[...new Set(entries)].join("")}</ListBucketResult>`;
}

export const S3_HOSTS = [ARCHIVE.s3Host, `archive.${ARCHIVE.s3Host}`] as const;

const isPathStyle = ({ headers }: IncomingMessage) => headers.host?.startsWith(`${ARCHIVE.s3Host}:`);

/** Whether a put has the addressing style and the encryption that the cluster's spec asks for. */
function followsSpec(request: IncomingMessage, cluster: Spec): boolean {
  const { headers } = request;
  return (
    isPathStyle(request) === (valueAt(cluster, "backup.addressingStyle") !== "VirtualHost") &&
    headers["x-amz-server-side-encryption"] === valueAt(cluster, "backup.serverSideEncryption.algorithm") &&
    headers["x-amz-server-side-encryption-aws-kms-key-id"] === valueAt(cluster, "backup.serverSideEncryption.kmsKeyID")
  );
}

/** A locked bucket refuses to overwrite an object, as Cloudflare R2 does, but still allows deletes. */
type Bucket = { readonly objects: Objects; readonly isLocked: boolean };

async function serve({ objects, isLocked }: Bucket, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams } = new URL(request.url ?? "", "https://127.0.0.1");
  const key = decodeURIComponent(
    pathname
      .split("/")
      .slice(isPathStyle(request) ? 2 : 1)
      .join("/"),
  );
  const body = Buffer.concat(await request.toArray());
  if (request.method === "PUT" && isLocked && objects.has(key))
    return void response.writeHead(409).end("<Error><Code>ObjectLockedByBucketPolicy</Code></Error>");
  if (request.method === "PUT") objects.set(key, { bytes: body, time: new Date().toISOString() });
  if (request.method === "DELETE") objects.delete(key);
  if (request.method !== "GET") return void response.writeHead(200, { etag: '"0"' }).end();
  const found = key === "" ? Buffer.from(list(objects, searchParams)) : objects.get(key)?.bytes;
  const bytes = found ?? Buffer.from("<Error><Code>NoSuchKey</Code></Error>");
  response.writeHead(found ? 200 : 404, { "content-length": bytes.length, etag: '"0"' }).end(bytes);
}

/** The Secret with the server's CA and credentials, and with a certificate that a restore can present. */
export function s3Secret(identity: { readonly ca: string; readonly cert: string; readonly key: string }): object {
  const credentials = { AWS_ACCESS_KEY_ID: "swarm", AWS_SECRET_ACCESS_KEY: "swarm" };
  return secret(ARCHIVE.s3Secret, {
    ...credentials,
    "ca.crt": identity.ca,
    "tls.crt": identity.cert,
    "tls.key": identity.key,
  });
}

/** Starts the fake S3 server and an HTTP proxy for it. Both run until the process exits. Returns the server's Secret. */
export async function startS3StandIn(clusterSpec: () => Spec, isLocked: boolean): Promise<object> {
  const identity = await (await TestCa.create("swarm")).identity("s3", { names: S3_HOSTS });
  const server = createServer({ cert: identity.cert, key: identity.key }, (request, response) => {
    if (request.method === "PUT" && !followsSpec(request, clusterSpec())) {
      return void request
        .resume()
        .once("end", () => response.writeHead(403).end("<Error><Code>AccessDenied</Code></Error>"));
    }
    serve({ objects: s3Objects, isLocked }, request, response).catch(() => response.destroy());
  });
  await once(server.listen(ARCHIVE.s3Port, "127.0.0.1"), "listening");
  await startForwardProxy({ port: ARCHIVE.proxyPort });
  return s3Secret(identity);
}
