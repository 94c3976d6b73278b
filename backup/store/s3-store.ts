/**
 * An object store in a bucket of AWS or of another S3 server.
 * Objects are deleted one by one, because not every server supports bulk deletes.
 * The store has its own retry loop, because the SDK does not retry a download that fails in the middle of the body.
 */

import { createHash } from "node:crypto";
import type { Readable } from "node:stream";
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  type ListObjectsV2CommandInput,
  type ListObjectsV2CommandOutput,
  PutObjectCommand,
  type ServerSideEncryption,
} from "@aws-sdk/client-s3";
import { backoffMs } from "../../node/base/backoff.ts";
import { type Clock, delay } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import type { ListCall, ListedObject, ObjectStore, PutCall, StoreCall } from "./object-store.ts";
import { statusOf } from "./request-failures.ts";
import { type BucketClient, type ClientOptions, createBucketClient } from "./s3-client.ts";
import { explainS3Failure } from "./s3-failures.ts";
import type { BucketAddress } from "./store-address.ts";

export const MAX_ATTEMPTS = 4;
const BACKOFF = { initialMs: 200, maxMs: 2000, factor: 3 };

type S3Options = ClientOptions & BucketAddress;

type SendOptions = { abortSignal?: AbortSignal };

export async function openS3Store(options: S3Options, deps: { readonly clock: Clock }): Promise<ObjectStore> {
  return new S3Store(options, { ...deps, client: await createBucketClient(options) });
}

/** Reads a response body into a buffer. Stops at `maxBytes`, in case the server has ignored the Range header. */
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

/** Returns the time of a reply by the store's clock, from its Date header. */
function dateOf({ response }: { readonly response: unknown }): number | undefined {
  const { headers } = response as { readonly headers?: { readonly date?: string } };
  return Date.parse(headers?.date ?? "") || undefined;
}

class S3Store implements ObjectStore {
  readonly label: string;
  isVersioned = false;
  listedMs: number | undefined;
  readonly #options: S3Options;
  readonly #client: BucketClient;
  readonly #clock: Clock;
  /**
   * Set once the bucket has refused an upload without Content-MD5, as buckets with Object Lock do.
   * For other buckets, the checksum is not computed.
   */
  #needsMd5 = false;

  constructor(options: S3Options, deps: { readonly client: BucketClient; readonly clock: Clock }) {
    this.label = options.url;
    this.#options = options;
    this.#client = deps.client;
    this.#clock = deps.clock;
  }

  async put(key: string, bytes: Buffer, call: PutCall = {}): Promise<void> {
    const { sseAlgorithm, sseKmsKeyId } = this.#options;
    const object = {
      ...this.#locate(key),
      Body: bytes,
      ServerSideEncryption: (sseAlgorithm || undefined) as ServerSideEncryption | undefined,
      SSEKMSKeyId: sseKmsKeyId || undefined,
    };
    let storedMs: number | undefined;
    const put = (send: SendOptions, hasMd5: boolean) => {
      const md5 = hasMd5 ? { ContentMD5: createHash("md5").update(bytes).digest("base64") } : {};
      const command = new PutObjectCommand({ ...object, ...md5 });
      command.middlewareStack.add(
        (next) => async (request) => {
          const result = await next(request);
          storedMs = dateOf(result);
          return result;
        },
        { step: "deserialize" },
      );
      return this.#client.sdk.send(command, send);
    };
    await this.#retry(`write ${key} to`, { signal: call.signal, isPut: true }, (send) =>
      put(send, this.#needsMd5).catch((error: unknown) => {
        if (statusOf(error) !== 400 || !/Content-MD5/i.test(messageOf(error))) throw error;
        this.#needsMd5 = true;
        return put(send, true);
      }),
    );
    if (storedMs !== undefined) call.onStored?.(storedMs);
  }

  get(key: string, call: StoreCall & { readonly maxBytes?: number } = {}): Promise<Buffer | undefined> {
    const { maxBytes } = call;
    const range = maxBytes === undefined ? {} : { Range: `bytes=0-${Math.max(maxBytes, 1) - 1}` };
    return this.#retry(`read ${key} from`, call, async (send) => {
      try {
        const { Body } = await this.#client.sdk.send(new GetObjectCommand({ ...this.#locate(key), ...range }), send);
        return await readBody(Body as Readable, maxBytes ?? Number.POSITIVE_INFINITY);
      } catch (error) {
        if (error instanceof Error && error.name === "NoSuchKey") return undefined;
        // A range request for an empty object fails with 416.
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
        // Skip keys that end with a slash. Web consoles create such empty objects to represent folders.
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
        const { DeleteMarker } = await this.#client.sdk.send(new DeleteObjectCommand(this.#locate(key)), send);
        if (DeleteMarker === true) this.isVersioned = true;
      } catch (error) {
        if (!(error instanceof Error && error.name === "NoSuchKey")) throw error;
      }
    });
  }

  close(): void {
    this.#client.close();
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
    for (let token: string | undefined; ;) {
      const input = token === undefined ? first : { ...first, StartAfter: undefined, ContinuationToken: token };
      const page = await this.#retry("list", call, (send) => this.#client.sdk.send(this.#createListing(input), send));
      // Reject a malformed listing, because retention would draw wrong conclusions from it.
      // If the endpoint is an ordinary web server, for example, the SDK parses its page as an empty listing.
      const isStuck = page.IsTruncated && (!page.NextContinuationToken || page.NextContinuationToken === token);
      if (isStuck || (page.IsTruncated ?? page.Name) === undefined) {
        const style =
          this.#options.addressingStyle === "VirtualHost" ? ", and supports addressingStyle VirtualHost" : "";
        const text = `cannot list ${this.label}: the reply is not a valid listing; check that the endpoint is an S3 server with ListObjectsV2${style}`;
        throw new OperatingError("StoreFailed", text);
      }
      yield page;
      if (!page.IsTruncated) return;
      token = page.NextContinuationToken;
    }
  }

  /** Creates the request for one page of a listing. Its reply sets `listedMs`. */
  #createListing(input: ListObjectsV2CommandInput): ListObjectsV2Command {
    const command = new ListObjectsV2Command(input);
    command.middlewareStack.add(
      (next) => async (request) => {
        const result = await next(request);
        this.listedMs = dateOf(result);
        return result;
      },
      { step: "deserialize" },
    );
    return command;
  }

  async #retry<T>(
    action: string,
    call: StoreCall & { readonly isPut?: boolean },
    work: (send: SendOptions) => Promise<T>,
  ): Promise<T> {
    const { signal, isPut = false } = call;
    for (let attempt = 1; ; attempt++) {
      signal?.throwIfAborted();
      try {
        // Give each request its own signal, so that listeners do not pile up on the caller's signal.
        return await work(signal === undefined ? {} : { abortSignal: AbortSignal.any([signal]) });
      } catch (error) {
        signal?.throwIfAborted();
        const proxy = this.#client.proxy();
        const { code, cause, remedy, isTransient } = explainS3Failure(error, { ...this.#options, isPut, proxy });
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
