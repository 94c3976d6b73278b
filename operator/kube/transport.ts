/**
 * The interface for sending requests and opening watches on the API server. Implementations reuse connections, enforce deadlines,
 * retry where that is safe, and record metrics. They know nothing about object kinds.
 */

export type ApiVerb = "get" | "list" | "watch" | "create" | "update" | "patch" | "apply" | "delete";

export interface ApiRequest {
  readonly verb: ApiVerb;
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** Plural of the resource, for metrics and messages: `statefulsets`. */
  readonly resource: string;
  /** Path and query. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** Whether the request is idempotent, as reads and declarative writes are. */
  readonly isRepeatable: boolean;
  /**
   * If true, error responses are not retried, because the caller expects refusals.
   * The exception is a 401, which is retried with a reloaded token.
   */
  readonly isRefusalFinal?: boolean;
  /** The timeout of each attempt. For a stream, it covers only the wait for the response headers. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

export interface ApiReply {
  readonly status: number;
  readonly body: string;
}

/** The body of a watch as it arrives. Ends when the server ends it, throws when the connection breaks. */
export interface ApiStream extends AsyncIterable<Uint8Array> {
  /** Closes the stream from the client's side. Idempotent. */
  close(): void;
}

export interface Transport {
  /** @throws ApiError for a response other than 2xx, and OperatingError `ApiUnreachable` if there is no response. */
  send(request: ApiRequest): Promise<ApiReply>;
  /** Like `send`, but streams the response. It makes only one attempt, because a watcher has its own backoff. */
  open(request: ApiRequest): Promise<ApiStream>;
  /** Aborts all requests in flight, and closes all connections. */
  close(): void;
}
