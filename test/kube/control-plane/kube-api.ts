/**
 * A minimal JSON client for the Kubernetes API, for harnesses and tests. The product has its own client.
 * The kubeconfig must embed the CA, the client certificate and its key.
 */

import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { parse } from "yaml";

interface Kubeconfig {
  readonly clusters: [{ readonly cluster: { readonly server: string; readonly "certificate-authority-data": string } }];
  readonly users: [
    { readonly user: { readonly "client-certificate-data": string; readonly "client-key-data": string } },
  ];
}

/** The metadata of a Kubernetes object, limited to the fields that the harnesses read. */
export interface KubeObject {
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly uid: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
    readonly deletionTimestamp?: string;
    readonly ownerReferences?: readonly { readonly uid: string; readonly controller?: boolean }[];
    readonly finalizers?: readonly string[];
  };
}

const REQUEST_TIMEOUT_MS = 10_000;

export class KubeApi {
  readonly #server: string;
  readonly #agent: Agent;

  readonly #timeoutMs: number;

  constructor(kubeconfig: string, options: { readonly timeoutMs?: number } = {}) {
    this.#timeoutMs = options.timeoutMs ?? REQUEST_TIMEOUT_MS;
    const { clusters, users } = parse(readFileSync(kubeconfig, "utf8")) as Kubeconfig;
    const decode = (text: string): Buffer => Buffer.from(text, "base64");
    this.#server = clusters[0].cluster.server;
    this.#agent = new Agent({
      keepAlive: true,
      ca: decode(clusters[0].cluster["certificate-authority-data"]),
      cert: decode(users[0].user["client-certificate-data"]),
      key: decode(users[0].user["client-key-data"]),
    });
  }

  get<T>(path: string): Promise<T> {
    return this.#ask("GET", path) as Promise<T>;
  }

  async list<T>(path: string): Promise<readonly T[]> {
    return (await this.get<{ readonly items: readonly T[] }>(path)).items;
  }

  /** Yields the lines of a streamed response, such as a watch, until it ends or `signal` aborts it. */
  async *lines(path: string, signal: AbortSignal): AsyncGenerator<string> {
    const asked = request(`${this.#server}${path}`, { agent: this.#agent, signal }).end();
    const [response] = (await once(asked, "response")) as [IncomingMessage];
    asked.on("error", () => response.destroy());
    if (response.statusCode !== 200) throw new Error(`GET ${path}: ${response.statusCode}`);
    let rest = "";
    for await (const part of response.setEncoding("utf8")) {
      const lines = `${rest}${part}`.split("\n");
      rest = lines.pop() ?? "";
      yield* lines;
    }
  }

  post(path: string, body: unknown): Promise<unknown> {
    return this.#ask("POST", path, { body, type: "application/json" });
  }

  /** Sends a JSON merge patch. */
  patch(path: string, body: unknown): Promise<unknown> {
    return this.#ask("PATCH", path, { body, type: "application/merge-patch+json" });
  }

  /** Sends a server-side apply with `force=true`. */
  apply(path: string, body: unknown, fieldManager = "test-cluster"): Promise<unknown> {
    const query = `?fieldManager=${fieldManager}&force=true`;
    return this.#ask("PATCH", `${path}${query}`, { body, type: "application/apply-patch+yaml" });
  }

  /** @param options the request's DeleteOptions. */
  async delete(path: string, options?: { readonly propagationPolicy?: string }): Promise<void> {
    await this.#ask("DELETE", path, options === undefined ? {} : { body: options, type: "application/json" });
  }

  close(): void {
    this.#agent.destroy();
  }

  #ask(method: string, path: string, sent: { readonly body?: unknown; readonly type?: string } = {}): Promise<unknown> {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const body = sent.body === undefined ? "" : JSON.stringify(sent.body);
    // Set Content-Length explicitly, because Node does not set it for the body of a DELETE request.
    const about = { "content-type": sent.type, "content-length": String(Buffer.byteLength(body)) };
    const headers = sent.type === undefined ? {} : about;
    const asked = request(`${this.#server}${path}`, { method, headers, agent: this.#agent }, (response) => {
      const parts: Buffer[] = [];
      response.on("data", (part: Buffer) => parts.push(part));
      response.once("error", reject);
      response.once("end", () => {
        const text = Buffer.concat(parts).toString();
        const { statusCode = 0 } = response;
        if (statusCode >= 300) reject(new Error(`${method} ${path}: ${statusCode} ${text.slice(0, 500)}`));
        else resolve(text.startsWith("{") ? JSON.parse(text) : text);
      });
    });
    asked.setTimeout(this.#timeoutMs, () => asked.destroy(new Error(`${method} ${path}: no answer`)));
    asked.once("error", reject);
    asked.end(body);
    return promise;
  }
}
