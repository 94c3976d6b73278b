/** Tests the console's access control over HTTP, with a real manager: login links, sessions, origins and bad input. */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { MAX_BODY_BYTES } from "../../../console/server/console-app.ts";
import type { ConsoleOptions } from "../../../console/server/run-console.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { Playground, waitForLeader } from "../../support/managers/managers.ts";
import { waitFor } from "../../support/wait-for.ts";
import { ConsoleClient, findLinks, serveConsole } from "./served-console.ts";

const playground = new Playground();
let managers: ManagerClient;

beforeAll(async () => {
  const { manager } = await playground.manager(await playground.embedded());
  await waitForLeader([manager]);
  managers = playground.client([manager]);
});
afterAll(() => playground.stop());

async function serve(options: Partial<ConsoleOptions> = {}) {
  const served = await serveConsole(managers, options);
  onTestFinished(served.stop);
  return served;
}

const ROUTES = [
  ["/api/overview", undefined],
  ["/api/events", undefined],
  ["/api/tables/t", undefined],
  ["/api/actions/preview", { kind: "rebalance" }],
  ["/api/actions/confirm", { confirmation: "x" }],
  ["/api/manifest", { kind: "nodes", count: 3 }],
] as const;

describe("a login link", () => {
  test("opens only one session, which stays valid if the link is reused or a new link is printed", async () => {
    const { client, printed, newToken } = await serve();
    const again = await client.call("/api/session", { body: { token: findLinks(printed())[0]?.token } });
    expect(again).toMatchObject({ status: 401, body: { code: "BadToken", error: expect.stringContaining("Enter") } });
    const [replaced, newest] = [await newToken(), await newToken()];
    const other = new ConsoleClient(client.port);
    await expect(other.logIn(replaced)).rejects.toThrow("BadToken");
    await other.logIn(newest);
    expect(other.session).not.toBe(client.session);
    for (const one of [client, other]) expect((await one.call("/api/overview")).status).toBe(200);
    expect(printed()).not.toContain(client.session);
  });

  test("logs in exactly one of two browsers that use it at the same time", async () => {
    const { client, newToken } = await serve();
    const body = { token: await newToken() };
    const replies = await Promise.all([1, 2].map(() => client.call("/api/session", { body })));
    expect(replies.map(({ status }) => status).sort()).toEqual([200, 401]);
  });

  test("is replaced automatically after each use if stdin is closed", async () => {
    const { client, input, printed, newToken } = await serve();
    const token = await newToken();
    input.end();
    await waitFor(() => input.readableEnded);
    await client.logIn(token);
    await client.logIn(findLinks(printed())[2]?.token ?? "");
    expect(findLinks(printed())).toHaveLength(4);
  });
});

test("every API route requires a session, and rejects a login token, a cookie or another console's session", async () => {
  const [{ client, newToken }, other] = [await serve(), await serve()];
  const attempts = [
    { authorization: "" },
    { authorization: `Bearer ${await newToken()}` },
    { authorization: `Bearer ${other.client.session}` },
    { authorization: "", cookie: `session=${client.session}` },
  ];
  for (const [path, body] of ROUTES) {
    for (const headers of attempts)
      expect(await client.call(path, { body, headers }), path).toMatchObject({
        status: 401,
        body: { code: "NoSession" },
      });
  }
});

test("a request with a foreign Host or Origin is refused even with a session, and does not consume a login link", async () => {
  const { client, newToken } = await serve();
  const { port } = client;
  const token = await newToken();
  const foreign: Record<string, string>[] = [
    { host: `rebound.example:${port}` },
    { host: `rebound.example:${port}`, origin: `http://rebound.example:${port}` },
    { host: `localhost.example:${port}` },
    { host: `127.0.0.1.example:${port}` },
    { origin: "https://other.example" },
    { origin: `http://127.0.0.1:${port + 1}` },
    { origin: `https://127.0.0.1:${port}` },
    { origin: "null" },
    { "sec-fetch-site": "same-site" },
    { "sec-fetch-site": "cross-site", "sec-fetch-dest": "iframe" },
  ];
  for (const [path, body] of [
    ...ROUTES,
    ["/", undefined],
    ["/app.js", undefined],
    ["/api/session", { token }],
  ] as const) {
    for (const headers of foreign) {
      const reply = await client.call(path, { body, headers });
      expect(reply, `${path} ${JSON.stringify(headers)}`).toMatchObject({ status: 403, body: { code: "Forbidden" } });
    }
  }
  const preflight = await client.call("/api/overview", {
    method: "OPTIONS",
    headers: { origin: "https://other.example" },
  });
  expect(Object.keys(preflight.headers).filter((name) => name.startsWith("access-control"))).toEqual([]);
  await client.logIn(token);
});

test("same-origin requests are accepted, even through a tunnel, and a link on another site can open only the page", async () => {
  const { client } = await serve();
  for (const host of [`127.0.0.1:${client.port}`, "localhost:8080"]) {
    const headers = { host, origin: `http://${host}`, "sec-fetch-site": "same-origin" };
    expect((await client.call("/api/overview", { headers })).status).toBe(200);
  }
  const headers = { "sec-fetch-site": "cross-site", "sec-fetch-dest": "document" };
  expect((await client.call("/", { headers })).status).toBe(200);
  expect((await client.call("/api/overview", { headers })).status).toBe(403);
});

test("every reply has the security headers, and none sets a cookie", async () => {
  const { client, newToken } = await serve();
  const replies = [
    await client.call("/", { headers: { authorization: "" } }),
    await client.call("/api/session", { body: { token: await newToken() } }),
    await client.call("/api/overview"),
    await client.call("/api/overview", { headers: { authorization: "" } }),
    await client.call("/", { headers: { host: "rebound.example" } }),
    await client.call("/../package.json"),
  ];
  expect(replies.map(({ status }) => status)).toEqual([200, 200, 200, 401, 403, 404]);
  for (const { headers } of replies) {
    expect(headers).toMatchObject({
      "cache-control": "no-store",
      "x-content-type-options": "nosniff",
      "x-frame-options": "DENY",
      "cross-origin-resource-policy": "same-origin",
    });
    expect(headers["content-security-policy"]).toMatch(
      /^default-src 'none'; script-src 'self';.* frame-ancestors 'none'/,
    );
    expect(headers["content-security-policy"]).not.toMatch(/unsafe|\*|http|data:/);
    expect(headers["set-cookie"]).toBeUndefined();
  }
});

test("the console refuses an invalid request body with 400, and names the faulty field", async () => {
  const { client, printed } = await serve();
  for (const [body, fault] of [
    ["{", "the body: is not JSON"],
    [{ kind: "retire", node: "a" }, "kind: "],
    [{ kind: "drain" }, "node: "],
    [{ kind: "drain", node: "../tables" }, "node: must be letters"],
    [{ kind: "rebalance", force: true }, "force"],
    [{ kind: "backUp", name: "a b" }, "name: must be lower-case"],
    [{ kind: "backUp", name: "a", tables: [] }, "tables: "],
  ] as const) {
    const refusal = { code: "BadRequest", error: expect.stringContaining(fault) };
    expect(await client.call("/api/actions/preview", { body })).toMatchObject({ status: 400, body: refusal });
  }
  const form = { body: { kind: "nodes", count: 3 }, headers: { "content-type": "text/plain" } };
  expect((await client.call("/api/manifest", form)).status).toBe(400);
  for (const name of ["missing", "..%2Fnodes", "%ff", "a".repeat(64)])
    expect((await client.call(`/api/tables/${name}`)).status, name).toBe(404);
  expect(printed()).not.toContain("error");
});

test.each([{}, { "transfer-encoding": "chunked" }])(
  "a request body above MAX_BODY_BYTES gets 413 (headers: %j)",
  async (headers) => {
    const { client } = await serve();
    const padded = (size: number) => JSON.stringify({ kind: "nodes", count: 3 }).padEnd(size);
    expect((await client.call("/api/manifest", { body: padded(MAX_BODY_BYTES), headers })).status).toBe(200);
    expect((await client.call("/api/session", { body: padded(MAX_BODY_BYTES + 1), headers })).status).toBe(413);
  },
);

test("if its port is in use, the console fails and suggests another --port", async () => {
  const { port } = (await serve()).client;
  await expect(serveConsole(managers, { port })).rejects.toThrow(`port ${port} (it is in use): choose another --port`);
});
