/**
 * Validates the options that locate an archive, and parses its URL.
 * Error messages never include a URL, because it could contain a secret.
 */

import { isIP } from "node:net";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { OperatingError } from "../../node/base/errors.ts";
import { bareHost } from "../../node/base/network/host-port.ts";
import type { StoreLocation } from "./object-store.ts";

export interface BucketAddress {
  readonly kind: "s3";
  readonly bucket: string;
  /** The archive's key prefix in the bucket. It is empty or ends with `/`. */
  readonly prefix: string;
}

export type StoreAddress = BucketAddress | { readonly kind: "file"; readonly directory: string };

/** Accepts more bucket names than AWS does, because other servers and old buckets do not follow its rule. */
const BUCKET = /^[A-Za-z0-9][\w.-]{1,254}$/;
const NO_CREDENTIALS = "must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead";

function badUrl(problem: string): OperatingError {
  return new OperatingError("BadStoreUrl", `the archive's URL ${problem}`);
}

function parseDirectory(url: string): StoreAddress {
  const remedy = "write file:///directory, with three slashes and an absolute path";
  if (!/^file:\/\/(localhost)?\//.test(url)) throw badUrl(`has no absolute path; ${remedy}`);
  try {
    const directory = resolve(fileURLToPath(url));
    if (!directory.includes("\0")) return { kind: "file", directory };
  } catch {
    // `fileURLToPath` throws for an invalid percent escape and for %2F. The error below reports both.
  }
  throw badUrl("has a '%' that does not encode a character of a file name; write %25 for a percent sign");
}

function parseBucket(url: string): BucketAddress {
  const [bucket = "", ...path] = url.slice("s3://".length).split("/");
  if (!BUCKET.test(bucket)) {
    throw badUrl(
      url.includes("@")
        ? NO_CREDENTIALS
        : "has no valid bucket name; write s3://bucket/prefix, and give a server as the endpoint",
    );
  }
  const parts = path.filter((part) => part !== "");
  if (parts.some((part) => part === "." || part === ".."))
    throw badUrl("has '.' or '..' in its prefix; remove that part");
  return { kind: "s3", bucket, prefix: parts.map((part) => `${part}/`).join("") };
}

function checkEndpoint(endpoint: string): void {
  const refuse = (problem: string) => new OperatingError("BadStoreEndpoint", `the archive's endpoint ${problem}`);
  if (endpoint.includes("@")) throw refuse(NO_CREDENTIALS);
  if (!/^https?:\/\/[^?#\s]+$/i.test(endpoint) || !URL.canParse(endpoint)) {
    throw refuse("is not the URL of a server; write https://host or http://host:port");
  }
}

/** Rejects the endpoints and bucket names for which the SDK would silently use the path style. */
function checkVirtualHost(bucket: string, endpoint: string): void {
  const refuse = (need: string) =>
    new OperatingError("BadStoreEndpoint", `addressingStyle VirtualHost needs ${need}; change that, or use Path`);
  if (endpoint !== "" && isIP(bareHost(new URL(endpoint).hostname)) !== 0) {
    throw refuse("an endpoint with a host name, not an IP address");
  }
  // Over HTTPS the bucket name must have no dots, because a wildcard certificate covers only one label.
  const labels = /^http:/i.test(endpoint) ? bucket.split(".") : [bucket];
  if (!labels.every((label) => /^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/.test(label))) {
    throw refuse("a bucket name of 3 to 63 lower-case letters, digits and '-'");
  }
}

/** @throws OperatingError BadStoreUrl, BadStoreEndpoint, BadStoreRegion or InvalidOption. */
export function parseStoreAddress(location: StoreLocation): StoreAddress {
  const { url, endpoint, region, caFile, addressingStyle, sseAlgorithm, sseKmsKeyId } = location;
  if (url === "") throw badUrl("is missing; give --url s3://bucket/prefix or --url file:///directory");
  if (/\p{Cc}/u.test(url)) throw badUrl("must not contain control characters, such as a tab or a line break");
  if (/[?#]/.test(url)) {
    const remedy = url.startsWith("file:") ? "write %3F and %23 for them" : "choose a prefix without them";
    throw badUrl(`must not contain '?' or '#', which end the path of a URL; ${remedy}`);
  }
  if (url.startsWith("file:")) {
    if (endpoint || region || caFile || addressingStyle || sseAlgorithm || sseKmsKeyId) {
      throw badUrl("names a directory; remove the endpoint, region, CA file, addressing style and encryption");
    }
    return parseDirectory(url);
  }
  if (!url.startsWith("s3://")) throw badUrl("must be s3://bucket/prefix or file:///directory");
  if (endpoint !== "") checkEndpoint(endpoint);
  if (!/^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)?$/i.test(region)) {
    throw new OperatingError("BadStoreRegion", "the archive's region is not valid; give a name such as eu-central-1");
  }
  if (sseKmsKeyId && !sseAlgorithm?.startsWith("aws:kms")) {
    throw new OperatingError("InvalidOption", "--sse-kms-key-id needs --sse-algorithm aws:kms or aws:kms:dsse");
  }
  const address = parseBucket(url);
  if (addressingStyle === "VirtualHost") checkVirtualHost(address.bucket, endpoint);
  return address;
}
