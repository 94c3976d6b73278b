import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { Metrics } from "../../../node/base/metrics.ts";
import { ApiMetrics } from "../../../operator/kube/api-metrics.ts";
import { HttpsTransport } from "../../../operator/kube/https-transport.ts";
import type { ApiRequest } from "../../../operator/kube/transport.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { waitFor } from "../../support/wait-for.ts";

type Answer = (request: IncomingMessage, response: ServerResponse) => void;

const answer = (status: number, body = "{}", headers: Record<string, string> = {}): Answer => {
  return (_, response) => response.writeHead(status, headers).end(body);
};

/** A server that sends the scripted responses in order, and repeats the last one. */
class ScriptedServer {
  readonly received: {
    readonly method: string;
    readonly url: string;
    readonly token: string;
    readonly socket: Socket;
  }[] = [];
  script: Answer[] = [];
  readonly #server: Server = createServer((request, response) => {
    const { method = "", url = "", headers, socket } = request;
    this.received.push({ method, url, token: headers.authorization ?? "", socket });
    const next = this.script.length > 1 ? this.script.shift() : this.script[0];
    next?.(request, response);
  });

  async start(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve));
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

const server = new ScriptedServer();
let transport: HttpsTransport;
let clock: VirtualClock;
let metrics: Metrics;
let tokens: string[];

beforeEach(async () => {
  const url = await server.start();
  server.received.length = 0;
  clock = new VirtualClock();
  metrics = new Metrics();
  tokens = ["first", "second"];
  const credentials = {
    current: async () => ({
      url,
      ca: undefined,
      certificate: undefined,
      key: undefined,
      serverName: undefined,
      isVerified: true,
      headers: { authorization: tokens[0] ?? "" },
    }),
    refuse: () => void tokens.shift(),
  };
  transport = new HttpsTransport(
    { maxConnections: 2, userAgent: "test" },
    { credentials, clock, random: () => 0, metrics: new ApiMetrics(metrics) },
  );
});
afterEach(async () => {
  transport.close();
  await server.stop();
});

const get: ApiRequest = {
  verb: "get",
  method: "GET",
  resource: "things",
  path: "/api/v1/things/a?x=1",
  isRepeatable: true,
  timeoutMs: 10_000,
};
const post: ApiRequest = {
  ...get,
  verb: "create",
  method: "POST",
  path: "/api/v1/things",
  body: "{}",
  isRepeatable: false,
};

/** Advances the virtual clock until `promise` settles, while real sockets do their I/O. */
async function settleWith<T>(promise: Promise<T>): Promise<T> {
  let isDone = false;
  const done = promise.finally(() => {
    isDone = true;
  });
  done.catch(() => {});
  await waitFor(() => {
    if (!isDone) clock.advance(200);
    return isDone;
  });
  return done;
}

describe("connections", () => {
  test("are reused: ten sequential requests use one connection", async () => {
    server.script = [answer(200)];
    for (let i = 0; i < 10; i++) await transport.send(get);
    expect(new Set(server.received.map(({ socket }) => socket)).size).toBe(1);
  });

  test("are limited: the third request waits for one of the first two", async () => {
    const waiting: ServerResponse[] = [];
    server.script = [(_, response) => waiting.push(response)];
    const sent = [1, 2, 3].map(() => transport.send(get));
    await waitFor(() => waiting.length === 2);
    waiting[0]?.end("{}");
    await waitFor(() => waiting.length === 3);
    for (const response of waiting) response.end("{}");
    await Promise.all(sent);
    expect(new Set(server.received.map(({ socket }) => socket)).size).toBe(2);
  });

  test("a request that waits for a free connection can be aborted", async () => {
    server.script = [() => {}];
    const first = [1, 2].map(() => transport.send(get).catch(() => {}));
    await waitFor(() => server.received.length === 2);
    const stopping = new AbortController();
    const third = transport.send({ ...get, signal: stopping.signal });
    stopping.abort();
    await expect(third).rejects.toMatchObject({ code: "ApiUnreachable", data: { wasSent: false } });
    transport.close();
    await Promise.all(first);
    expect(clock.pendingCount).toBe(0);
  });

  test("a read that times out is retried on a new connection", async () => {
    server.script = [answer(200), () => {}, answer(200, '{"a":1}')];
    await transport.send(get);
    expect(await settleWith(transport.send(get))).toMatchObject({ status: 200, body: '{"a":1}' });
    expect(server.received[2]?.socket).not.toBe(server.received[1]?.socket);
  });
});

describe("retries", () => {
  test("a write without an answer is not sent again; its outcome is unknown", async () => {
    server.script = [(request) => request.socket.destroy()];
    await expect(settleWith(transport.send(post))).rejects.toMatchObject({
      code: "ApiUnreachable",
      data: { wasSent: true },
    });
    expect(server.received).toHaveLength(1);
  });

  test("a write that gets a 429 is retried after the Retry-After delay", async () => {
    server.script = [answer(429, "{}", { "retry-after": "1" }), answer(201)];
    const sent = transport.send(post);
    await waitFor(() => server.received.length === 1 && clock.pendingCount > 0);
    const startMs = clock.monotonicMs();
    await settleWith(sent);
    expect(clock.monotonicMs() - startMs).toBeGreaterThanOrEqual(1000);
    expect(server.received).toHaveLength(2);
  });

  test.each([429, 500])(
    "with `isRefusalFinal`, an HTTP error is thrown at once and uses no retry budget: %i",
    async (status) => {
      server.script = [answer(status, "{}")];
      for (let i = 1; i <= 30; i++) {
        await expect(transport.send({ ...post, isRepeatable: true, isRefusalFinal: true })).rejects.toMatchObject({
          status,
        });
        expect(server.received).toHaveLength(i);
      }
      server.script = [answer(429, "{}", { "retry-after": "1" }), answer(201)];
      await settleWith(transport.send(post));
      expect(server.received).toHaveLength(32);
    },
  );

  test("a 409 Conflict is thrown without a retry", async () => {
    server.script = [answer(409, '{"reason":"Conflict","message":"changed"}')];
    await expect(transport.send(get)).rejects.toMatchObject({ status: 409, reason: "Conflict" });
    expect(server.received).toHaveLength(1);
  });

  test("a 401 reloads the token and retries once", async () => {
    server.script = [answer(401), answer(200)];
    await settleWith(transport.send(get));
    expect(server.received.map(({ token }) => token)).toEqual(["first", "second"]);
  });

  test("a read is retried if its response body is truncated", async () => {
    const cut: Answer = (request, response) => {
      response.writeHead(200, { "content-length": "100" }).write("{", () => request.socket.destroy());
    };
    server.script = [cut, answer(200, "{}")];
    expect(await settleWith(transport.send(get))).toMatchObject({ body: "{}" });
  });

  test("an abort ends the wait before a retry", async () => {
    server.script = [answer(503, "{}", { "retry-after": "5" })];
    const controller = new AbortController();
    const sent = transport.send({ ...get, signal: controller.signal });
    await waitFor(() => server.received.length === 1 && clock.pendingCount > 0);
    controller.abort(new Error("given up"));
    await expect(sent).rejects.toThrow("given up");
  });
});

describe("streams", () => {
  test("yield chunks as they arrive, and have no deadline once open", async () => {
    let response: ServerResponse | undefined;
    server.script = [
      (_, opened) => {
        response = opened.writeHead(200);
        response.write("one");
      },
    ];
    const stream = await transport.open({ ...get, verb: "watch" });
    const parts = stream[Symbol.asyncIterator]();
    expect(Buffer.from((await parts.next()).value).toString()).toBe("one");
    clock.advance(3_600_000);
    response?.end("two");
    expect(Buffer.from((await parts.next()).value).toString()).toBe("two");
    expect((await parts.next()).done).toBe(true);
  });

  test("fail to open with the HTTP status of an error response, or with ApiUnreachable if no headers arrive in time", async () => {
    server.script = [answer(410, '{"reason":"Expired"}'), () => {}];
    await expect(transport.open({ ...get, verb: "watch" })).rejects.toMatchObject({ status: 410 });
    await expect(settleWith(transport.open({ ...get, verb: "watch" }))).rejects.toMatchObject({
      code: "ApiUnreachable",
    });
  });

  test("time out if the body of an error response never ends", async () => {
    server.script = [(_, response) => response.writeHead(500).write("x")];
    await expect(settleWith(transport.open({ ...get, verb: "watch" }))).rejects.toMatchObject({
      code: "ApiUnreachable",
    });
  });

  test("throw if the connection breaks, and close their socket when the caller closes the stream", async () => {
    let isClosed = false;
    server.script = [
      (request, response) => response.writeHead(200).write("x", () => request.socket.destroy()),
      (request, response) => {
        request.socket.on("close", () => {
          isClosed = true;
        });
        response.writeHead(200).write("x");
      },
    ];
    const broken = await transport.open(get);
    await expect(Array.fromAsync(broken)).rejects.toThrow();
    const stream = await transport.open(get);
    stream.close();
    await waitFor(() => isClosed);
  });
});

test("requests are counted in the operator's own metric, and in controller-runtime's rest_client_requests_total", async () => {
  server.script = [answer(200), answer(404), (request) => request.socket.destroy()];
  await transport.send(get);
  await transport.send(get).catch(() => {});
  await transport.send(post).catch(() => {});
  const text = await metrics.text();
  expect(text).toContain('pika_operator_api_requests_total{verb="get",resource="things",code="200"} 1');
  expect(text).toContain('pika_operator_api_requests_total{verb="get",resource="things",code="404"} 1');
  expect(text).toContain('pika_operator_api_requests_total{verb="create",resource="things",code="none"} 1');
  expect(text).toMatch(/rest_client_requests_total\{code="200",method="GET",host="127\.0\.0\.1:\d+"\} 1/);
});

test("a closed transport sends no request", async () => {
  server.script = [answer(200)];
  transport.close();
  await expect(transport.send(get)).rejects.toThrow();
  expect(server.received).toHaveLength(0);
});
