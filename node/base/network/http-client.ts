/**
 * A small HTTP/1.1 client on node:http, with keep-alive, a deadline for the whole exchange, and a limit on the reply's size.
 * It follows no redirects and never retries, because only the caller knows which requests are safe to repeat.
 * With TLS, it calls only https: URLs and verifies the server against the cluster's CA.
 * After the credentials change, new connections use the new ones and open connections continue.
 */

import type { Agent as AnyAgent } from "node:http";
import { Agent as TlsAgent } from "node:https";
import type { Clock } from "../clock.ts";
import { OperatingError } from "../errors.ts";
import type { TlsCredentials, TlsSource } from "../tls/credentials.ts";
import { explainFailure } from "../tls/failures.ts";
import { Agent, request } from "./node-http.ts";

export interface HttpRequest {
  readonly method: string;
  /** `http://host:port/path?query`, or https. */
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
  /** The deadline for sending the request and receiving the whole reply. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

export interface HttpReply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Buffer;
}

/** The size limit for a reply's body. It is many times the size of a topology with 4,096 tables. */
const MAX_REPLY_BYTES = 64 * 1024 * 1024;
/** Idle connections to one host that are kept. */
const MAX_IDLE_CONNECTIONS = 8;
const NO_CREDENTIALS = "https: needs the cluster's CA: give --inner-tls-dir or --ca-file";
const NOT_PLAIN = "the cluster uses TLS: use https://";

/**
 * How long an idle connection is kept at most. Only an agent with such a limit heeds the shorter one in a server's `Keep-Alive`
 * header, and closes the connection first. Otherwise a request fails if the server closes the connection at the same moment.
 */
const IDLE_MS = 60_000;
const AGENT_OPTIONS = { keepAlive: true, maxFreeSockets: MAX_IDLE_CONNECTIONS, timeout: IDLE_MS };

export class HttpClient {
  readonly #clock: Clock;
  readonly #tls: TlsSource | undefined;
  #agent: AnyAgent | undefined;
  /** The TLS credentials with which `#agent` was created. */
  #credentials: TlsCredentials | undefined;

  constructor(clock: Clock, tls?: TlsSource) {
    this.#clock = clock;
    this.#tls = tls;
  }

  /** @throws OperatingError `HttpFailed` when there is no complete reply in time; any status is a reply. */
  send(options: HttpRequest): Promise<HttpReply> {
    const { promise, resolve, reject } = Promise.withResolvers<HttpReply>();
    const fail = (error: unknown) => {
      const text = `${options.method} ${options.url}: ${explainFailure(error)}`;
      reject(new OperatingError("HttpFailed", text, { cause: error }));
    };
    if (!options.url.startsWith(this.#tls === undefined ? "http:" : "https:")) {
      fail(new Error(this.#tls === undefined ? NO_CREDENTIALS : NOT_PLAIN));
      return promise;
    }
    const outgoing = request(options.url, {
      method: options.method,
      agent: this.#currentAgent(),
      headers: {
        ...options.headers,
        ...(options.body === undefined ? {} : { "content-length": String(Buffer.byteLength(options.body)) }),
      },
      ...(options.signal === undefined ? {} : { signal: options.signal }),
    });
    const timer = this.#clock.after(options.timeoutMs, () =>
      outgoing.destroy(new Error(`no reply within ${options.timeoutMs} ms`)),
    );
    outgoing.on("error", fail);
    outgoing.on("close", () => timer.cancel());
    outgoing.on("response", (incoming) => {
      const chunks: Buffer[] = [];
      let sizeBytes = 0;
      incoming.on("data", (chunk: Buffer) => {
        sizeBytes += chunk.length;
        if (sizeBytes > MAX_REPLY_BYTES) outgoing.destroy(new Error(`the reply is above ${MAX_REPLY_BYTES} bytes`));
        else chunks.push(chunk);
      });
      incoming.on("error", fail);
      incoming.on("end", () =>
        resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body: Buffer.concat(chunks) }),
      );
    });
    outgoing.end(options.body);
    return promise;
  }

  /** Closes its connections. */
  close(): void {
    this.#agent?.destroy();
  }

  /**
   * Returns the HTTP agent, and creates a new one if the credentials have changed.
   * The old agent is not destroyed: its requests finish, and its idle connections time out.
   */
  #currentAgent(): AnyAgent {
    const credentials = this.#tls?.current;
    if (this.#agent === undefined || this.#credentials !== credentials) {
      this.#credentials = credentials;
      this.#agent =
        credentials === undefined
          ? new Agent(AGENT_OPTIONS)
          : // Disable session resumption, which would skip verification against the current CAs.
            new TlsAgent({ ...AGENT_OPTIONS, maxCachedSessions: 0, secureContext: credentials.context });
    }
    return this.#agent;
  }
}
