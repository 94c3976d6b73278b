/** Tests the read-only token on every API route, both on the leading manager and through a manager that does not lead. */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { z } from "zod";
import { sha256 } from "../../../../node/base/auth/mac.ts";
import { ProvenCaller } from "../../../../node/base/auth/proven-caller.ts";
import { readOnlyTokenOf } from "../../../../node/base/auth/read-only-token.ts";
import { SystemClock } from "../../../../node/base/clock.ts";
import { answer } from "../../../../operator/manager/api/api-reply.ts";
import { ManagerClient } from "../../../../operator/manager/api/client.ts";
import { answerReadOnly } from "../../../../operator/manager/api/read-only.ts";
import type { Route } from "../../../../operator/manager/api/routes/route.ts";
import { ROUTES } from "../../../../operator/manager/api/routes.ts";
import type { Manager } from "../../../../operator/manager/manager.ts";
import { serveConsole } from "../../../console/server/served-console.ts";
import { Playground, putTableRequest, SECRET, waitForLeader } from "../../../support/managers/managers.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TOKEN = readOnlyTokenOf(SECRET);
const HASHES = { admin: sha256("admin"), table: sha256("table"), user: sha256("user") };
const HIDDEN = ["0".repeat(64)];
const READABLE = ROUTES.filter(({ readOnly }) => readOnly !== "refused");
const REFUSED = ROUTES.filter(({ readOnly }) => readOnly === "refused");

const play = new Playground();
const secrets = [SECRET];
const caller = new ProvenCaller({ secret: TOKEN, caller: "test" }, new SystemClock());
const managers = {} as Record<"leader" | "standby", Manager>;
let full: ManagerClient;

beforeAll(async () => {
  const store = await play.embedded();
  managers.leader = await waitForLeader([(await play.manager(store, { secrets })).manager]);
  managers.standby = (await play.manager(store, { secrets })).manager;
  full = play.client([managers.standby]);
  await waitFor(() => full.status());
  const spec = { nodes: 2, adminPasswordHashes: [HASHES.admin], backup: {} };
  await full.putCluster({ owner: "test", generation: 1, spec });
  for (const name of ["n0", "n1"]) await play.node([managers.leader.url], { name });
  const users = [{ name: "ann", rules: "+@read ~*", passwordHashes: [HASHES.user] }];
  await full.putTable("orders", putTableRequest({ slots: 4, replicas: 2, passwordHashes: [HASHES.table], users }));
  await waitFor(async () => {
    const { isReady, moves } = await full.status();
    return isReady && moves !== undefined;
  });
}, 60_000);
afterAll(async () => {
  caller.close();
  await play.stop();
});

const nameOf = ({ method, path }: Route): string => `${method} ${path}`;
const routeOf = (name: string): Route => ROUTES.find((route) => nameOf(route) === name) as Route;

async function call({ url }: Manager, route: Route) {
  const path = route.path
    .replace("{name}", "orders")
    .replace("{node}", "n0")
    .replace(/\{\w+\}/, "0");
  const body = route.method === "GET" ? undefined : "{}";
  const reply = await caller.call({ baseUrl: url, method: route.method, path, body, timeoutMs: 10_000 });
  return { route: nameOf(route), status: reply.status, text: reply.body.toString() };
}

describe.each(["leader", "standby"] as const)("at the %s manager, the read-only token", (role) => {
  test("is refused by every route that changes something, or that nodes and archivers call", async () => {
    for (const route of REFUSED) {
      const text = expect.stringMatching(/"ReadOnly".*this needs the cluster secret/);
      expect(await call(managers[role], route)).toEqual({ route: nameOf(route), status: 403, text });
    }
  });

  test("can call every read-only route, and no reply contains a password hash or the cluster secret", async () => {
    for (const reply of await Promise.all(READABLE.map((route) => call(managers[role], route)))) {
      expect(reply).toMatchObject({ status: 200 });
      for (const planted of [...Object.values(HASHES), SECRET]) expect(reply.text, reply.route).not.toContain(planted);
    }
  }, 30_000);

  test("gets replies with the password hashes hidden, unlike a client that has the cluster secret", async () => {
    const reader = play.client([managers[role]], { secret: TOKEN });
    const { spec } = await full.table("orders");
    expect(spec).toMatchObject({ passwordHashes: [HASHES.table], users: [{ passwordHashes: [HASHES.user] }] });
    const users = spec.users?.map((user) => ({ ...user, passwordHashes: HIDDEN }));
    expect((await reader.table("orders")).spec).toEqual({ ...spec, passwordHashes: HIDDEN, users });
    expect((await reader.cluster()).spec?.adminPasswordHashes).toEqual(HIDDEN);
  });
});

test("the read-only token is limited to GET routes, and cannot read the topology or key names", () => {
  expect(READABLE.filter(({ method }) => method !== "GET")).toEqual([]);
  expect(REFUSED.map(nameOf)).toEqual(
    expect.arrayContaining(["GET /v1/topology", "GET /v1/tables/{name}/keys", "GET /v1/tables/{name}/split-keys"]),
  );
});

/** Returns the names of a JSON schema's fields that hold a string or a list of strings. */
function listTextFields(schema: unknown): string[] {
  if (typeof schema !== "object" || schema === null) return [];
  const { properties = {} } = schema as { properties?: Record<string, object> };
  const isText = (field: object) => !("properties" in field) && /"string"/.test(JSON.stringify(field));
  const own = Object.entries(properties).flatMap(([name, field]) => (isText(field) ? [name] : []));
  return [...own, ...Object.values(schema).flatMap(listTextFields)];
}

test("the read-only token's replies have no unreviewed field whose name suggests a secret or a key", () => {
  const found = READABLE.flatMap((route) => {
    const fields = listTextFields(z.toJSONSchema(route.reply, { unrepresentable: "any" }));
    const suspect = fields.filter((name) => /hash|passw|secret|token|credential|^arg|^value|keys?$/i.test(name));
    return suspect.map((name) => `${name}: ${route.readOnly === "allowed" ? "shown" : "in a redacted reply"}`);
  });
  expect([...new Set(found)].toSorted()).toEqual([
    "adminPasswordHashes: in a redacted reply",
    "args: in a redacted reply",
    // `credentials` holds only the names of the nodes that have not applied the current passwords.
    "credentials: shown",
    // Range bounds are not user data, because they are declared in the table's spec.
    "endKey: shown",
    "firstKey: shown",
    "passwordHashes: in a redacted reply",
    // `secretIds` are derived from the secrets by a one-way function, as the token is.
    "secretIds: shown",
    "splitKeys: in a redacted reply",
  ]);
});

test("replies to the read-only token omit slow commands' arguments, and any unknown field that a newer leading manager adds", async () => {
  const command = { id: 1, atMs: 0, durationMicros: 9, client: "a:1", clientName: "", node: "n0" };
  const commands = [{ ...command, args: ["set", "key", "value"], reply: "value" }];
  const route = routeOf("GET /v1/tables/{name}/slow-commands");
  expect(await answerReadOnly(route, async () => answer({ table: "orders", commands, missing: [] }))).toEqual(
    answer({ table: "orders", commands: [{ ...command, args: ["set"] }], missing: [] }),
  );
  const unknown = await answerReadOnly(route, async () => answer({ table: "orders", commands: "value" }));
  expect([unknown.status, JSON.stringify(unknown)]).toEqual([500, expect.not.stringContaining("value")]);
});

test("with a read-only token, the console can preview an action but cannot confirm it", async () => {
  const served = await serveConsole(play.client([managers.leader], { secret: TOKEN }));
  play.defer(served.stop);
  const { client } = served;
  expect(await client.ask("/api/tables/orders")).toMatchObject({
    cluster: { isReadOnly: true, hasReadOnlyToken: true },
    outage: null,
    limitations: expect.arrayContaining([expect.stringMatching(/hot and large keys.*read-only token/)]),
  });
  const preview = await client.preview({ kind: "handOver", node: "n0" });
  expect(preview).toMatchObject({ blockers: [], confirmation: null });
  await expect(client.confirm({ ...preview, confirmation: "any" })).rejects.toThrow(/^403.*with the cluster secret/);
}, 30_000);

test("when a write with the read-only token is refused, the error names the permission that the user lacks", async () => {
  const options = { managers: [managers.leader.url], secret: TOKEN, caller: "test", readOnlyCause: "missing right: x" };
  const client = new ManagerClient(options, new SystemClock());
  play.defer(async () => client.close());
  await expect(client.cancelMoves()).rejects.toThrow(/does not allow POST \/v1\/moves\/cancel.*\nmissing right: x$/);
});

test("a read-only token is accepted only while the cluster secret from which it was derived is valid", async () => {
  const ask = (secret: string) => play.client([managers.leader], { secret }).cluster();
  await expect(ask(readOnlyTokenOf(TOKEN))).rejects.toThrow("does not accept this read-only token");
  secrets.push("next");
  for (const token of [TOKEN, readOnlyTokenOf("next")])
    expect((await ask(token)).spec?.adminPasswordHashes).toEqual(HIDDEN);
  secrets.shift();
  await expect(ask(TOKEN)).rejects.toThrow("the cluster secret was rotated");
});
