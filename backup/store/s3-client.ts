/**
 * Configures the AWS SDK for one bucket: addressing, checksums, CAs, proxies and the credential chain.
 * It sends only the checksums that S3 requires, because other servers refuse the SDK's defaults.
 */

import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { getCACertificates } from "node:tls";
import { S3Client } from "@aws-sdk/client-s3";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { CredentialFailure, explainCredentialFailure } from "./credential-failures.ts";
import type { StoreLocation } from "./object-store.ts";
import { StoreAgents } from "./store-agents.ts";

const CONNECT_TIMEOUT_MS = 10_000;
/**
 * The timeout for opening a tunnel through a proxy.
 * It is below CONNECT_TIMEOUT_MS, so that the error blames the proxy and not the store.
 */
const TUNNEL_TIMEOUT_MS = 8000;
/** A request fails after this long without a byte in either direction. A slow transfer of a large object may take any time. */
const IDLE_TIMEOUT_MS = 20_000;
/** Used if no region is configured. Other S3 servers accept this region, and AWS redirects to the bucket's region. */
const FALLBACK_REGION = "us-east-1";

export interface ClientOptions extends StoreLocation {
  readonly idleTimeoutMs?: number;
}

export interface BucketClient {
  readonly sdk: S3Client;
  /** Returns the URL of the proxy last used to reach the store, without credentials. Used in error messages. */
  readonly proxy: () => string | undefined;
  readonly close: () => void;
}

async function readCertificates(caFile: string): Promise<string> {
  try {
    const pem = await readFile(caFile, "utf8");
    // Parse the file to validate it, because TLS silently ignores a file without a certificate.
    new X509Certificate(pem);
    return pem;
  } catch (cause) {
    const text = `cannot read CA certificates from ${caFile}: ${messageOf(cause)}; give a PEM file`;
    throw new OperatingError("BadCaFile", text, { data: { path: caFile }, cause });
  }
}

export async function createBucketClient(options: ClientOptions): Promise<BucketClient> {
  const { endpoint, addressingStyle, proxies = {}, idleTimeoutMs = IDLE_TIMEOUT_MS } = options;
  const ownCa = options.caFile === "" ? undefined : [await readCertificates(options.caFile)];
  // For STS and proxies, trust the default CAs as well. They may have public certificates even if the store uses a private CA.
  const anyCa = ownCa && [...ownCa, ...getCACertificates()];
  const route = { proxies, proxyCa: anyCa, tunnelTimeoutMs: Math.min(TUNNEL_TIMEOUT_MS, idleTimeoutMs / 2) };
  const toStore = new StoreAgents({ ...route, serverCa: ownCa });
  const toSts = new StoreAgents({ ...route, serverCa: anyCa });
  const handlerOf = ({ httpAgent, httpsAgent }: StoreAgents) => ({
    connectionTimeout: CONNECT_TIMEOUT_MS,
    socketTimeout: idleTimeoutMs,
    httpAgent,
    httpsAgent,
  });
  const region = options.region || (await findRegion());
  // This client only runs the credential chain, and sends no request to S3.
  // That separates credential failures from the store's failures.
  const identity = new S3Client({ region, requestHandler: handlerOf(toSts) });
  const sdk = new S3Client({
    region,
    ...(endpoint === "" ? { followRegionRedirects: true } : { endpoint }),
    forcePathStyle: addressingStyle ? addressingStyle === "Path" : endpoint !== "",
    credentials: withExplainedFailures(identity.config.credentials, toSts),
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    // With `Expect: 100-continue`, the SDK would open a new connection for each large upload.
    expectContinueHeader: false,
    maxAttempts: 1,
    requestHandler: handlerOf(toStore),
  });
  skipPayloadHashOverTls(sdk);
  const close = () => {
    for (const part of [sdk, identity, toStore, toSts]) part.destroy();
  };
  return { sdk, proxy: () => toStore.lastProxy, close };
}

async function findRegion(): Promise<string> {
  const probe = new S3Client({});
  const region = await probe.config.region().catch(() => FALLBACK_REGION);
  probe.destroy();
  return region;
}

type CredentialProvider = S3Client["config"]["credentials"];

function withExplainedFailures(provider: CredentialProvider, agents: StoreAgents): CredentialProvider {
  const explained: CredentialProvider = (properties) =>
    provider(properties).catch((error: unknown) => {
      throw new CredentialFailure(explainCredentialFailure(error, agents.lastProxy));
    });
  // Copy the provider's properties to the wrapper.
  // The SDK uses them to detect that the provider has its own cache, and to invalidate credentials that S3 has refused.
  return Object.assign(explained, provider);
}

/** Omits the body's SHA-256 from the signature of uploads over HTTPS. TLS already protects the body's integrity. */
function skipPayloadHashOverTls(sdk: S3Client): void {
  sdk.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as { protocol: string; method: string; headers: Record<string, string> };
      if (request.protocol === "https:" && request.method === "PUT") {
        request.headers["x-amz-content-sha256"] = "UNSIGNED-PAYLOAD";
      }
      return next(args);
    },
    { step: "build" },
  );
}
