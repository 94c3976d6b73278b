/** An HTTP proxy on loopback in front of the tests' S3 server, which injects faults and imitates the rules of other stores. */

import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { SystemClock } from "../../../node/base/clock.ts";

/**
 * The faults that the proxy can inject:
 * - down: every connection is reset.
 * - unavailable: 503 SlowDown.
 * - slow: each request waits before it is passed on.
 * - silent: a request gets no reply.
 * - broken-body: the connection breaks after the first byte of a reply's body.
 * - object-lock: an upload without Content-MD5 is refused.
 * - web-page: 200 with a page, as from a server that is not S3.
 */
export type S3Fault = "none" | "down" | "unavailable" | "slow" | "silent" | "broken-body" | "object-lock" | "web-page";

export interface S3Refusal {
  readonly status: number;
  readonly code: string;
  readonly message: string;
}

/** Returns an error reply for a request, or undefined to forward it. Runs after any fault, and must not read the body. */
export type S3Rule = (request: IncomingMessage) => S3Refusal | undefined;

export interface S3Proxy {
  readonly endpoint: string;
  readonly requestCount: () => number;
  /** @param options.count the number of requests after which the fault ends. */
  setFault(fault: S3Fault, options?: { readonly count?: number; readonly delayMs?: number }): void;
  /** Replaces the rule; undefined removes it. */
  setRule(rule: S3Rule | undefined): void;
  stop(): Promise<void>;
}

const SLOW_DOWN = "<Error><Code>SlowDown</Code><Message>Reduce your request rate.</Message></Error>";
const NEEDS_MD5 = "<Error><Code>InvalidRequest</Code><Message>Object Lock needs Content-MD5.</Message></Error>";
const DEFAULT_DELAY_MS = 500;
const clock = new SystemClock();

/** Forwards a request to the S3 server. The Host header is kept, because the request's signature covers it. */
function forward(from: IncomingMessage, to: ServerResponse, { port, breaks }: { port: number; breaks: boolean }): void {
  if (from.destroyed) return;
  const { method, url: path, headers } = from;
  const upstream = request({ host: "127.0.0.1", port, method, path, headers }, (reply) => {
    to.writeHead(reply.statusCode ?? 502, reply.headers);
    reply.on("error", () => to.destroy());
    if (!breaks) return void reply.pipe(to);
    const cut = (chunk: Buffer) => to.write(chunk.subarray(0, 1), () => to.destroy());
    reply.once("readable", () => {
      const chunk: Buffer | null = reply.read();
      if (chunk === null) to.destroy();
      else cut(chunk);
    });
  });
  upstream.on("error", () => to.destroy());
  to.once("close", () => to.writableFinished || upstream.destroy());
  from.pipe(upstream);
}

/** @param tls makes the proxy speak HTTPS with this certificate. */
export async function startS3Proxy(
  port: number,
  tls?: { readonly cert: string; readonly key: string },
): Promise<S3Proxy> {
  let current = { fault: "none" as S3Fault, count: 0, delayMs: 0 };
  let requestCount = 0;
  let rule: S3Rule | undefined;
  const serve = (from: IncomingMessage, to: ServerResponse): void => {
    requestCount++;
    const fault = current.count-- > 0 ? current.fault : "none";
    const answer = (status: number, body: string) => from.resume().once("end", () => to.writeHead(status).end(body));
    const pass = () => {
      const refusal = rule?.(from);
      if (refusal === undefined) forward(from, to, { port, breaks: fault === "broken-body" });
      else answer(refusal.status, `<Error><Code>${refusal.code}</Code><Message>${refusal.message}</Message></Error>`);
    };
    if (fault === "down") from.socket.destroy();
    else if (fault === "unavailable") answer(503, SLOW_DOWN);
    else if (fault === "web-page") answer(200, "<html><body>Welcome</body></html>");
    else if (fault === "object-lock" && from.method === "PUT" && !from.headers["content-md5"]) answer(400, NEEDS_MD5);
    else if (fault === "silent") from.resume();
    else if (fault === "slow") clock.after(current.delayMs, pass);
    else pass();
  };
  const server = tls === undefined ? createServer(serve) : createTlsServer({ cert: tls.cert, key: tls.key }, serve);
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    endpoint: `${tls === undefined ? "http" : "https"}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requestCount: () => requestCount,
    setFault: (fault, { count = Number.POSITIVE_INFINITY, delayMs = DEFAULT_DELAY_MS } = {}) => {
      current = { fault, count, delayMs };
    },
    setRule: (next) => {
      rule = next;
    },
    stop: async () => {
      const closed = new Promise((resolve) => server.close(resolve));
      server.closeAllConnections();
      await closed;
    },
  };
}
