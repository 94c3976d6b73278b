/**
 * An object store in a bucket of AWS or of another S3 server, with the credential chain of the AWS SDK.
 * It sends only the checksums that S3 requires and deletes objects singly, because other servers refuse the SDK's
 * defaults. It retries by itself, since the SDK does not retry a download that breaks after its headers.
 */

import { createHash, X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import type { Readable } from "node:stream";
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  type ListObjectsV2CommandInput,
  type ListObjectsV2CommandOutput,
  PutObjectCommand,
  S3Client,
  type S3ClientConfig,
} from "@aws-sdk/client-s3";
import { backoffMs } from "../../node/base/backoff.ts";
import { type Clock, delay } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import type { ListCall, ListedObject, ObjectStore, StoreCall, StoreLocation } from "./object-store.ts";
import { explainS3Failure, statusOf } from "./s3-failures.ts";
import type { BucketAddress } from "./store-address.ts";

export const MAX_ATTEMPTS = 4;
const BACKOFF = { initialMs: 200, maxMs: 2000, factor: 3 };
const CONNECT_TIMEOUT_MS = 10_000;
/** Without a byte in either direction. A slow transfer of a large object may take any time. */
const IDLE_TIMEOUT_MS = 20_000;
const MAX_SOCKETS = 64;
/** Other servers accept it, and AWS redirects to the bucket's region. */
const FALLBACK_REGION = "us-east-1";

interface S3Options extends StoreLocation, BucketAddress {
  readonly idleTimeoutMs?: number;
}

type SendOptions = { abortSignal?: AbortSignal };

async function readCertificates(caFile: string): Promise<Buffer> {
  try {
    const pem = await readFile(caFile);
    // TLS ignores a file that has no certificate.
    new X509Certificate(pem);
    return pem;
  } catch (cause) {
    const text = `cannot read CA certificates from ${caFile}: ${messageOf(cause)}; give a PEM file`;
    throw new OperatingError("BadCaFile", text, { data: { path: caFile }, cause });
  }
}

async function createClient(options: S3Options): Promise<S3Client> {
  const agent = { keepAlive: true, maxSockets: MAX_SOCKETS };
  const config: S3ClientConfig = {
    ...(options.endpoint === ""
      ? { followRegionRedirects: true }
      : { endpoint: options.endpoint, forcePathStyle: true }),
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    // With it, the SDK opens a new connection for each large upload.
    expectContinueHeader: false,
    maxAttempts: 1,
    requestHandler: {
      connectionTimeout: CONNECT_TIMEOUT_MS,
      socketTimeout: options.idleTimeoutMs ?? IDLE_TIMEOUT_MS,
      httpAgent: agent,
      httpsAgent: options.caFile === "" ? agent : { ...agent, ca: await readCertificates(options.caFile) },
    },
  };
  if (options.region !== "") return new S3Client({ ...config, region: options.region });
  const probe = new S3Client(config);
  const region = await probe.config.region().catch(() => FALLBACK_REGION);
  probe.destroy();
  return new S3Client({ ...config, region });
}

export async function openS3Store(options: S3Options, deps: { readonly clock: Clock }): Promise<ObjectStore> {
  const client = await createClient(options);
  // TLS protects the bytes in flight, so the signature need not hash them a second time.
  client.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as { protocol: string; method: string; headers: Record<string, string> };
      if (request.protocol === "https:" && request.method === "PUT") {
        request.headers["x-amz-content-sha256"] = "UNSIGNED-PAYLOAD";
      }
      return next(args);
    },
    { step: "build" },
  );
  return new S3Store(options, { ...deps, client });
}

/** Stops at `maxBytes`, in case the server ignores the range. */
async function readBody(body: Readable, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of body as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    size += chunk.length;
    if (size > maxBytes) break;
  }
  return Buffer.concat(chunks, Math.min(size, maxBytes));
}

class S3Store implements ObjectStore {
  readonly label: string;
  readonly #options: S3Options;
  readonly #client: S3Client;
  readonly #clock: Clock;
  /** A bucket with Object Lock refuses an upload without a checksum. Other buckets are spared its cost. */
  #needsMd5 = false;

  constructor(options: S3Options, deps: { readonly client: S3Client; readonly clock: Clock }) {
    this.label = options.url;
    this.#options = options;
    this.#client = deps.client;
    this.#clock = deps.clock;
  }

  async put(key: string, bytes: Buffer, call: StoreCall = {}): Promise<void> {
    const put = (send: SendOptions, hasMd5: boolean) => {
      const md5 = hasMd5 ? { ContentMD5: createHash("md5").update(bytes).digest("base64") } : {};
      return this.#client.send(new PutObjectCommand({ ...this.#locate(key), Body: bytes, ...md5 }), send);
    };
    await this.#retry(`write ${key} to`, call, (send) =>
      put(send, this.#needsMd5).catch((error: unknown) => {
        if (statusOf(error) !== 400 || !/Content-MD5/i.test(messageOf(error))) throw error;
        this.#needsMd5 = true;
        return put(send, true);
      }),
    );
  }

  get(key: string, call: StoreCall & { readonly maxBytes?: number } = {}): Promise<Buffer | undefined> {
    const { maxBytes } = call;
    const range = maxBytes === undefined ? {} : { Range: `bytes=0-${Math.max(maxBytes, 1) - 1}` };
    return this.#retry(`read ${key} from`, call, async (send) => {
      try {
        const { Body } = await this.#client.send(new GetObjectCommand({ ...this.#locate(key), ...range }), send);
        return await readBody(Body as Readable, maxBytes ?? Number.POSITIVE_INFINITY);
      } catch (error) {
        if (error instanceof Error && error.name === "NoSuchKey") return undefined;
        // An empty object has no first byte.
        if (statusOf(error) === 416) return Buffer.alloc(0);
        throw error;
      }
    });
  }

  async *list(folder: string, call: ListCall = {}): AsyncGenerator<ListedObject> {
    const { prefix } = this.#options;
    const { after = "", pageSize } = call;
    const query = { StartAfter: after > folder ? prefix + after : undefined, MaxKeys: pageSize };
    for await (const page of this.#pages(folder, query, call)) {
      for (const { Key = "", Size = 0, LastModified } of page.Contents ?? []) {
        const key = Key.slice(prefix.length);
        // Consoles make an empty object with a final slash for each folder.
        if (key > after && !key.endsWith("/")) yield { key, sizeBytes: Size, storedMs: LastModified?.getTime() };
      }
    }
  }

  async listFolders(folder: string, call: StoreCall = {}): Promise<string[]> {
    const names = new Set<string>();
    for await (const page of this.#pages(folder, { Delimiter: "/" }, call)) {
      for (const { Prefix = "" } of page.CommonPrefixes ?? []) {
        names.add(Prefix.slice(this.#options.prefix.length + folder.length, -1));
      }
    }
    return [...names].sort();
  }

  async delete(key: string, call: StoreCall = {}): Promise<void> {
    await this.#retry(`delete ${key} from`, call, async (send) => {
      try {
        await this.#client.send(new DeleteObjectCommand(this.#locate(key)), send);
      } catch (error) {
        if (!(error instanceof Error && error.name === "NoSuchKey")) throw error;
      }
    });
  }

  close(): void {
    this.#client.destroy();
  }

  #locate(key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#options.bucket, Key: this.#options.prefix + key };
  }

  async *#pages(
    folder: string,
    query: Partial<ListObjectsV2CommandInput>,
    call: StoreCall,
  ): AsyncGenerator<ListObjectsV2CommandOutput> {
    const first = { ...query, Bucket: this.#options.bucket, Prefix: this.#options.prefix + folder };
    for (let token: string | undefined; ; ) {
      const input = token === undefined ? first : { ...first, StartAfter: undefined, ContinuationToken: token };
      const page = await this.#retry("list", call, (send) => this.#client.send(new ListObjectsV2Command(input), send));
      // Any web server's page would parse as an empty listing, and an incomplete listing would mislead retention.
      const isStuck = page.IsTruncated && (!page.NextContinuationToken || page.NextContinuationToken === token);
      if (isStuck || (page.IsTruncated ?? page.Name) === undefined) {
        const text = `cannot list ${this.label}: the reply is not a valid listing; check that the endpoint is an S3 server with ListObjectsV2`;
        throw new OperatingError("StoreFailed", text);
      }
      yield page;
      if (!page.IsTruncated) return;
      token = page.NextContinuationToken;
    }
  }

  async #retry<T>(action: string, { signal }: StoreCall, work: (send: SendOptions) => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      signal?.throwIfAborted();
      try {
        // A signal of its own for each request keeps many requests from piling listeners on the caller's.
        return await work(signal === undefined ? {} : { abortSignal: AbortSignal.any([signal]) });
      } catch (error) {
        signal?.throwIfAborted();
        const { code, cause, remedy, isTransient } = explainS3Failure(error);
        if (!isTransient || attempt === MAX_ATTEMPTS) {
          const server = this.#options.endpoint === "" ? "" : ` at ${this.#options.endpoint}`;
          // The SDK's error is not kept as the cause: its fields hold the signed request, and logs would print them.
          throw new OperatingError(code, `cannot ${action} ${this.label}${server}: ${cause}; ${remedy}`);
        }
      }
      await delay(this.#clock, backoffMs(BACKOFF, attempt - 1, Math.random()), signal);
    }
  }
}
