/**
 * Rules for the S3 proxy that imitate how other stores differ from SeaweedFS. The rules follow each store's documentation
 * and error replies that its users have published, and were not compared with the real stores.
 */

import type { IncomingMessage } from "node:http";
import type { StoreLocation } from "../../../backup/store/object-store.ts";
import type { S3Refusal, S3Rule } from "./s3-proxy.ts";
import { S3_DOMAIN } from "./s3-server.ts";

export interface StoreImitation {
  /** The settings that docs/operations/object-stores.md recommends for this store. */
  readonly settings: Partial<StoreLocation>;
  readonly createRule: () => S3Rule;
}

export function refusal(status: number, code: string, message = code): S3Refusal {
  return { status, code, message };
}

function firstOf(...rules: readonly S3Rule[]): S3Rule {
  return (request) => rules.map((rule) => rule(request)).find((found) => found !== undefined);
}

function refuseIf(isRefused: (request: IncomingMessage) => unknown, reply: S3Refusal): S3Rule {
  return (request) => (isRefused(request) ? reply : undefined);
}

const isPathStyle = ({ headers }: IncomingMessage) => headers.host?.startsWith(`${S3_DOMAIN}:`);
const isVirtualHost = (request: IncomingMessage) => !isPathStyle(request);
const encryptionOf = ({ headers }: IncomingMessage) => headers["x-amz-server-side-encryption"];
const lacksMd5 = ({ method, headers }: IncomingMessage) => method === "PUT" && !headers["content-md5"];
const regionOf = ({ headers }: IncomingMessage) => headers.authorization?.split("/")[2] ?? "";
const isBulkDelete = ({ method }: IncomingMessage) => method === "POST";
const signsAcceptEncoding = ({ headers }: IncomingMessage) => headers.authorization?.includes("accept-encoding");

/** Whether the request has one of the checksums that the AWS SDK adds by default. */
function hasSdkChecksum({ headers }: IncomingMessage): boolean {
  const isChunked = String(headers["x-amz-content-sha256"]).startsWith("STREAMING-");
  return isChunked || Object.keys(headers).some((name) => /^x-amz-(checksum-|sdk-checksum-|trailer)/.test(name));
}

/** Imitates GCS, which answers the DELETE of a missing object with 404. S3 answers it with 204. */
function refuseDeleteOfMissing(): S3Rule {
  const paths = new Set<string>();
  return ({ method, url = "" }) => {
    const [path = ""] = url.split("?");
    if (method === "PUT") paths.add(path);
    return method === "DELETE" && !paths.delete(path) ? refusal(404, "NoSuchKey") : undefined;
  };
}

const NEEDS_MD5 = "Content-MD5 OR x-amz-checksum- HTTP header is required with Object Lock parameters";

export const STORE_IMITATIONS = {
  "AWS S3 with Object Lock": {
    settings: { addressingStyle: "VirtualHost", region: "eu-central-1" },
    createRule: () =>
      firstOf(
        refuseIf((request) => regionOf(request) !== "eu-central-1", refusal(400, "AuthorizationHeaderMalformed")),
        refuseIf(lacksMd5, refusal(400, "InvalidRequest", NEEDS_MD5)),
      ),
  },
  "Google Cloud Storage": {
    settings: { region: "auto" },
    createRule: () =>
      firstOf(
        refuseIf(hasSdkChecksum, refusal(403, "SignatureDoesNotMatch")),
        refuseIf(signsAcceptEncoding, refusal(403, "SignatureDoesNotMatch")),
        refuseIf(isBulkDelete, refusal(400, "NotImplemented")),
        refuseDeleteOfMissing(),
      ),
  },
  "Cloudflare R2": {
    settings: { region: "auto" },
    createRule: () =>
      firstOf(
        refuseIf((request) => !["auto", "us-east-1"].includes(regionOf(request)), refusal(400, "InvalidRegionName")),
        refuseIf(hasSdkChecksum, refusal(501, "NotImplemented")),
        refuseIf((request) => encryptionOf(request) === "aws:kms", refusal(501, "NotImplemented")),
      ),
  },
  "Alibaba OSS": {
    settings: { addressingStyle: "VirtualHost", region: "cn-hangzhou" },
    createRule: () =>
      firstOf(
        refuseIf(isPathStyle, refusal(403, "SecondLevelDomainForbidden")),
        refuseIf(hasSdkChecksum, refusal(400, "InvalidArgument")),
      ),
  },
  "Tencent COS": {
    settings: { addressingStyle: "VirtualHost", region: "ap-guangzhou" },
    createRule: () => refuseIf(isPathStyle, refusal(403, "PathStyleDomainForbidden")),
  },
  "MinIO with Object Lock and without a KMS": {
    settings: {},
    createRule: () =>
      firstOf(
        refuseIf(isVirtualHost, refusal(404, "NoSuchBucket")),
        refuseIf(encryptionOf, refusal(501, "NotImplemented", "KMS is not configured")),
        refuseIf(lacksMd5, refusal(400, "MissingContentMD5", "Missing required header: Content-Md5.")),
      ),
  },
  "Ceph RGW without rgw_dns_name": {
    settings: { addressingStyle: "Path" },
    createRule: () => refuseIf(isVirtualHost, refusal(404, "NoSuchBucket")),
  },
  "Backblaze B2": {
    settings: { region: "us-west-004" },
    createRule: () => refuseIf(hasSdkChecksum, refusal(400, "InvalidArgument")),
  },
} as const satisfies Record<string, StoreImitation>;
