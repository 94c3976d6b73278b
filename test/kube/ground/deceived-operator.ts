/**
 * Wraps an operator's transport to the API server, so that the operator acts on stale information:
 * - `lies` fakes successful Lease renewals, so the operator keeps leading while another one holds the Lease.
 * - `isFrozen` holds back the events of all watches, and `frozenResource` those of one resource.
 * - `lists` replaces the responses to list requests.
 * - `expire` closes all watches and answers their resumption with 410 Gone, so the operator lists everything again.
 *
 * The wrapper records each write and its outcome in `attempts`.
 */

import { ApiError, statusOf } from "../../../operator/kube/api-error.ts";
import type { ApiReply, ApiRequest, ApiStream, Transport } from "../../../operator/kube/transport.ts";
import { waitFor } from "../../support/wait-for.ts";
import { isDryRun } from "../control-plane/dry-run.ts";

export interface Attempt {
  /** The request's verb and path, such as `apply …/status`. */
  readonly write: string;
  /** The HTTP status or error with which the write failed, or "" if it succeeded. */
  readonly refusal: string;
}

const READS: ReadonlySet<string> = new Set(["get", "list", "watch"]);
const FREEZE_LIMIT_MS = 300_000;

export class Deception {
  lies = false;
  isFrozen = false;
  frozenResource: string | undefined;
  /** Fake response bodies for list requests, by path. */
  lists: ReadonlyMap<string, string> = new Map();
  readonly attempts: Attempt[] = [];
  /** The paths of the operator's GET requests for single objects. */
  readonly asked: string[] = [];
  /** The number of the operator's list requests, including streamed lists. */
  listCount = 0;
  readonly #streams = new Set<ApiStream>();
  readonly #ends = new Set<() => void>();
  readonly #expired = new Set<string>();
  readonly #watched = new Set<string>();

  /** The number of distinct collections that the operator has watched. */
  get watchCount(): number {
    return this.#watched.size;
  }

  expire(): void {
    for (const path of this.#watched) this.#expired.add(path);
    for (const stream of this.#streams) stream.close();
  }

  /** Ends all watches cleanly, as an API server does every few minutes. */
  endWatches(): void {
    for (const end of this.#ends) end();
  }

  wrap(transport: Transport): Transport {
    return {
      send: (request) => this.#send(transport, request),
      open: (request) => this.#open(transport, request),
      close: () => transport.close(),
    };
  }

  async #send(transport: Transport, request: ApiRequest): Promise<ApiReply> {
    const [path = ""] = request.path.split("?");
    if (request.resource === "leases") {
      if (!this.lies || request.method !== "PUT") return transport.send(request);
      return { status: 200, body: request.body ?? "" };
    }
    if (request.verb === "list") this.listCount++;
    if (request.verb === "get") this.asked.push(path);
    const old = request.verb === "list" ? this.lists.get(path) : undefined;
    if (old !== undefined) return { status: 200, body: old };
    if (READS.has(request.verb) || request.resource === "events" || isDryRun(request)) return transport.send(request);
    const write = `${request.verb} ${path}`;
    try {
      const reply = await transport.send(request);
      this.attempts.push({ write, refusal: "" });
      return reply;
    } catch (error) {
      this.attempts.push({ write, refusal: `${statusOf(error) ?? error}` });
      throw error;
    }
  }

  async #open(transport: Transport, request: ApiRequest): Promise<ApiStream> {
    if (this.lists.size > 0 && request.path.includes("sendInitialEvents")) {
      throw new ApiError("lists are not streamed here", { status: 422, reason: "Invalid" });
    }
    const [path = "", query = ""] = request.path.split("?");
    const kind = `${path} ${request.headers?.accept ?? ""}`;
    this.#watched.add(kind);
    if (query.includes("sendInitialEvents")) this.listCount++;
    else if (this.#expired.delete(kind)) throw new ApiError("too old", { status: 410, reason: "Expired" });
    const stream = await transport.open(request);
    this.#streams.add(stream);
    const isThawed = (): boolean => !this.isFrozen && this.frozenResource !== request.resource;
    const thawed = () => waitFor(isThawed, { timeoutMs: FREEZE_LIMIT_MS, what: "the thaw" });
    const ended = Promise.withResolvers<IteratorReturnResult<undefined>>();
    const end = (): void => ended.resolve({ done: true, value: undefined });
    this.#ends.add(end);
    const read = async function* (): AsyncGenerator<Uint8Array> {
      await thawed();
      const chunks = stream[Symbol.asyncIterator]();
      for (;;) {
        const step = await Promise.race([chunks.next(), ended.promise]);
        await thawed();
        if (step.done) return;
        yield step.value;
      }
    };
    const close = (): void => {
      this.#streams.delete(stream);
      this.#ends.delete(end);
      stream.close();
    };
    return { [Symbol.asyncIterator]: read, close };
  }
}
