/**
 * Makes one authenticated call to one manager. Nodes, other managers, the operator and the CLI all use it.
 * It proves the cluster secret (request-proof.ts) and checks the reply's proof.
 * A request that is refused for a stale challenge is retried once. The caller chooses the manager, and handles other failures.
 */

import type { ZodType } from "zod";
import type { Clock } from "../clock.ts";
import { decodeJson } from "../decode.ts";
import { OperatingError } from "../errors.ts";
import { HttpClient, type HttpReply, type HttpRequest } from "../network/http-client.ts";
import type { TlsSource } from "../tls/credentials.ts";
import { errorReplySchema } from "./error-reply.ts";
import { sha256 } from "./mac.ts";
import { isReadOnlyToken } from "./read-only-token.ts";
import { type CallerOptions, CallerProof } from "./request-proof.ts";

export interface ProvenCall extends Omit<HttpRequest, "url"> {
  readonly baseUrl: string;
  /** Path with query. */
  readonly path: string;
  /** The cluster that the caller belongs to, if it knows. */
  readonly cluster?: string | undefined;
}

export class ProvenCaller {
  readonly #http: HttpClient;
  readonly #proof: CallerProof;

  /** @param tls if given, only https: URLs are allowed. Otherwise only http: URLs are. */
  constructor(options: CallerOptions, clock: Clock, tls?: TlsSource) {
    this.#http = new HttpClient(clock, tls);
    this.#proof = new CallerProof(options);
  }

  /**
   * Sends a signed request to a manager, and returns its authenticated reply, whatever the HTTP status.
   * @throws OperatingError `HttpFailed` if no reply arrives, or `ManagerUnproven` if the reply is not correctly signed.
   */
  async call(call: ProvenCall): Promise<HttpReply> {
    const first = await this.#send(call);
    const { reply, verdict, asked } = first.verdict === "stale" ? await this.#send(call) : first;
    if (verdict !== "unproven") return reply;
    const said = decodeJson(errorReplySchema, reply.body.toString("utf8"));
    const data = { url: call.baseUrl, status: reply.status };
    if (said.ok && said.value.error.code === "ProofWrong" && isReadOnlyToken(asked.secret)) {
      const remedy = "it is another cluster's, or the cluster secret was rotated; get the current token";
      throw new OperatingError("ManagerUnproven", `${call.baseUrl} does not accept this read-only token: ${remedy}`, {
        data,
      });
    }
    const detail = said.ok ? `; it says ${said.value.error.code}: ${said.value.error.message}` : "";
    const text = `${call.baseUrl} did not prove the cluster's secret (HTTP ${reply.status})${detail}`;
    throw new OperatingError("ManagerUnproven", text, { data });
  }

  close(): void {
    this.#http.close();
  }

  async #send({ baseUrl, path, cluster, ...request }: ProvenCall) {
    const { method, body } = request;
    const asked = this.#proof.prove(baseUrl, cluster, { method, path, bodyHash: sha256(body ?? "") });
    const type = body === undefined ? {} : { "content-type": "application/json" };
    const headers = { ...request.headers, ...asked.headers, ...type };
    const reply = await this.#http.send({ ...request, url: baseUrl + path, headers });
    return { reply, asked, verdict: this.#proof.check(baseUrl, { ...reply, asked, bodyHash: sha256(reply.body) }) };
  }
}

/**
 * Parses the JSON body of a manager's reply with `schema`.
 * @throws OperatingError with the manager's error code if the request failed, or `BadReply` if the body is invalid.
 */
export function readReply<T>(reply: HttpReply, schema: ZodType<T>): T {
  const refusal = readRefusal(reply);
  if (refusal !== undefined) throw refusal;
  const decoded = decodeJson(schema, reply.body.toString("utf8"));
  if (decoded.ok) return decoded.value;
  throw new OperatingError("BadReply", `the manager's reply is not understood, ${decoded.path}: ${decoded.message}`);
}

/** The error that a manager answered, with its code and message; undefined if the call succeeded. */
export function readRefusal({ status, body }: HttpReply): OperatingError | undefined {
  if (status === 200) return undefined;
  const said = decodeJson(errorReplySchema, body.toString("utf8"));
  if (!said.ok) return new OperatingError("BadReply", `the manager answered HTTP ${status}`);
  const { code, message, path, reason } = said.value.error;
  return new OperatingError(code, message, {
    data: {
      path: path ?? null,
      status,
      ...(reason !== undefined && { reason }),
    },
  });
}
