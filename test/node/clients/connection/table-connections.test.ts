/** Tests `quota.maxConnections`, and which clients are admitted by a node that has reached `maxclients`. */

import { createHash } from "node:crypto";
import { Redis } from "ioredis";
import { describe, expect, it, onTestFinished } from "vitest";
import type { ClientServer } from "../../../../node/clients/client-server.ts";
import { LOGIN_MS, REFUSED_MS } from "../../../../node/clients/connection/table-connections.ts";
import { GATE_MS } from "../../../../node/clients/connection/tls-gate.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import { command, RespClient } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { CertificateDirectory } from "../../../support/network/certificate-directory.ts";
import { TestCa } from "../../../support/network/certificates.ts";
import { Harness, type HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const OK = "+OK\r\n";
const FULL = "-ERR max number of clients reached\r\n";
const overQuota = (table: string, limit: number) =>
  `-ERR max number of clients reached for table '${table}': its quota.maxConnections allows ${limit} at each node\r\n`;
const TABLES = [
  { name: "default", slots: 1 },
  { name: "open", slots: 1 },
  { name: "a", slots: 1, password: "a" },
  { name: "b", slots: 1, password: "b" },
];

async function start(options: HarnessOptions = {}) {
  const clock = new VirtualClock(Date.now());
  const harness = await new Harness({ tables: TABLES, adminPassword: "admin", clock, ...options }).start();
  onTestFinished(async () => {
    const stopped = harness.stop();
    clock.advance(GATE_MS);
    await stopped;
  });
  const server = harness.nodes[0]?.server as ClientServer;
  const change = (name: string, fields: Partial<TopologyTable>) => {
    const tables = [...harness.topology.value.tables].map(
      ([id, table]) => [id, table.name === name ? { ...table, ...fields } : table] as const,
    );
    harness.topology.replace({ tables: new Map(tables) });
  };
  const ask = async (sent: string, reply: string) => {
    const client = await harness.client();
    await client.send(sent).expect(reply);
    return client;
  };
  const logIn = (name: string, reply = OK) => ask(command("AUTH", name, name), reply);
  const logInMany = async (name: string, count: number) => {
    const clients: RespClient[] = [];
    for (let i = 0; i < count; i++) {
      clients.push(await logIn(name));
      clock.advance(1);
    }
    return clients;
  };
  const limit = (name: string, maxConnections: number) => change(name, { quota: { maxConnections } });
  return { harness, server, clock, change, limit, ask, logIn, logInMany };
}

const ping = (client: RespClient) => client.send(command("PING")).expect("+PONG\r\n");

describe("quota.maxConnections", () => {
  it.each([
    ["AUTH", "a", command("AUTH", "a", "a"), ""],
    ["HELLO", "a", command("HELLO", 3, "AUTH", "a", "a"), ""],
    ["a user's login", "a", command("AUTH", "a_app", "secret"), ""],
    ["SELECT", "open", command("SELECT", "open"), ""],
    ["SELECT from another table", "open", command("AUTH", "b", "b") + command("SELECT", "open"), OK],
    ["a command without a login", "default", command("GET", "k"), ""],
    ["SELECT 0", "default", command("SELECT", 0), ""],
    ["RESET", "default", `${command("AUTH", "b", "b")}RESET\r\nGET k\r\n`, `${OK}+RESET\r\n`],
    ["AUTH after an admin login", "a", command("AUTH", "admin", "admin") + command("AUTH", "a", "a"), OK],
  ])(
    "refuses a connection above the limit, and all its pipelined commands, when it enters the table by %s",
    async (_how, table, sent, before) => {
      const { server, clock, change, limit, ask, logIn } = await start();
      const passwordHashes = [createHash("sha256").update("secret").digest("hex")];
      change("a", { users: [{ name: "app", passwordHashes, rules: "on ~* +@all" }] });
      limit(table, 1);
      const first = await logIn(table);
      const refused = await ask(sent + command("SET", "k", 1), before + overQuota(table, 1).repeat(2));
      await refused.send(command("AUTH", "b", "b")).expect(overQuota(table, 1));
      clock.advance(REFUSED_MS);
      await refused.closed();
      expect(refused.received).toBe("");
      expect([server.tables.named(table)?.counts.rejectedConnections, server.clients.refusedLoginCount]).toEqual([
        1, 0,
      ]);
      first.socket.destroy();
      await waitFor(() => server.clients.count === 0);
      await logIn(table);
    },
  );

  it.each([2, 3] as const)("gives an error that ioredis reports to the application, in RESP%i", async (protocol) => {
    const { harness, limit, logIn } = await start();
    limit("a", 1);
    await logIn("a");
    const login = { username: "a", password: "a", protocol };
    const redis = new Redis({ host: "127.0.0.1", port: harness.port, ...login, maxRetriesPerRequest: 0 });
    onTestFinished(() => redis.disconnect());
    redis.on("error", () => {});
    await expect(redis.get("k")).rejects.toThrow("quota.maxConnections allows 1");
  });

  it("counts neither the administrator nor connections that use `default` only for their handshake", async () => {
    const { limit, ask, logIn } = await start();
    limit("default", 1);
    await logIn("default");
    const introduction = command("CLIENT", "SETNAME", "app");
    await ping(await ask(introduction + command("SELECT", "open"), OK + OK));
    await ping(await ask(introduction + command("AUTH", "a", "a"), OK + OK));
    await ping(await ask(command("AUTH", "admin", "admin") + command("SELECT", "default"), OK + OK));
  });

  it("stops counting a connection that logs in to another table or as the administrator", async () => {
    const { limit, logIn } = await start();
    limit("a", 1);
    for (const next of ["b", "admin"]) await (await logIn("a")).send(command("AUTH", next, next)).expect(OK);
    await logIn("a");
  });

  it("keeps existing connections when it is lowered, even after their RESET, and INFO shows the counts", async () => {
    const { limit, logIn, logInMany } = await start();
    const [first] = (await logInMany("a", 3)) as [RespClient];
    limit("a", 2);
    await logIn("a", overQuota("a", 2));
    await first.send(`RESET\r\n${command("AUTH", "a", "a")}SELECT 1\r\n`).expect(`+RESET\r\n${OK}${OK}`);
    first.send(command("INFO", "clients"));
    const lines = "table_connected_clients:3\r\ntable_max_connections:2\r\ntable_rejected_connections:1\r\n";
    await waitFor(() => first.received.includes(lines));
    limit("a", 4);
    await logIn("a");
  });

  it("is not revealed to a client with a wrong password", async () => {
    const { limit, ask, logIn } = await start();
    limit("a", 1);
    await logIn("a");
    await ask(command("AUTH", "a", "wrong"), "-WRONGPASS");
  });
});

describe("on a node that has reached maxclients", () => {
  const MAX_CLIENTS = 20;
  const startFull = (options: HarnessOptions = {}) =>
    start({ ...options, server: { maxClients: MAX_CLIENTS, ...options.server } });

  it("a second table gets its guaranteed connections by displacing the first table's longest-idle clients", async () => {
    const { server, logIn, logInMany } = await startFull();
    const [subscriber, ...others] = (await logInMany("a", MAX_CLIENTS)) as [RespClient, ...RespClient[]];
    await subscriber.send(command("SUBSCRIBE", "news")).expect("*3");
    await logIn("a", FULL);
    await logInMany("b", 8);
    await logIn("b", FULL);
    await logIn("a", FULL);
    await Promise.all(others.slice(0, 8).map((client) => client.closed()));
    await Promise.all(others.slice(8).map(ping));
    expect([server.clients.count, server.tableConnections.displacedCount]).toEqual([MAX_CLIENTS, 8]);
  });

  it.each([
    ["HELLO", command("HELLO", 3, "AUTH", "b", "b"), "%7"],
    ["SELECT", command("SELECT", "open"), OK],
    ["a command for `default`", command("GET", "k"), "$-1\r\n"],
    ["a long command for `default`", command("SET", "k", "x".repeat(100_000)), OK],
  ])("a client of another table is admitted when it sends %s", async (_how, sent, reply) => {
    const { ask, logInMany } = await startFull();
    await logInMany("a", MAX_CLIENTS);
    await ask(sent, reply);
  });

  it.each([
    ["guaranteed minimum", 100, 8],
    ["quota", 2, 2],
  ])("concurrent logins displace no more connections than their table's %s", async (_, quota, count) => {
    const { harness, server, limit, logInMany } = await startFull();
    limit("b", quota);
    await logInMany("a", MAX_CLIENTS);
    const clients = await Promise.all(Array.from({ length: 16 }, () => harness.client()));
    await waitFor(() => server.statistics.connectionCount === MAX_CLIENTS + clients.length);
    for (const client of clients) client.send(command("AUTH", "b", "b"));
    await waitFor(() => clients.every(({ received }) => received !== ""));
    expect(clients.filter(({ received }) => received === OK)).toHaveLength(count);
    expect(server.tableConnections.displacedCount).toBe(count);
  });

  it("a login displaces no connection if its password is wrong or its table is at its quota", async () => {
    const { server, limit, ask, logIn, logInMany } = await startFull();
    limit("b", 1);
    await logIn("b");
    await logInMany("a", MAX_CLIENTS - 1);
    await ask(command("AUTH", "b", "wrong"), FULL);
    await ask(command("SELECT", "b"), FULL);
    await logIn("b", overQuota("b", 1));
    expect([server.tableConnections.displacedCount, server.clients.refusedLoginCount]).toEqual([0, 1]);
  });

  it("tables with similar connection counts do not displace each other's connections", async () => {
    const { logIn, logInMany } = await startFull({ server: { maxClients: 5 } });
    await logInMany("a", 3);
    await logInMany("b", 2);
    await logIn("b", FULL);
  });

  it.each(["disabled", "preferred"] as const)(
    "silent connections do not lock out a table's clients (TLS %s)",
    async (tlsMode) => {
      const authority = await TestCa.create("authority");
      const directory = new CertificateDirectory({ ca: "", ...(await authority.issue("node")) });
      onTestFinished(() => directory.remove());
      const tls = { tlsMode, tlsDir: directory.path };
      const { harness, server, clock } = await startFull({ tables: TABLES.slice(2, 3), server: { tls } });
      const logIn = async (reply: string) => {
        if (tlsMode === "disabled") return (await harness.client()).send(command("AUTH", "a", "a")).expect(reply);
        const client = await RespClient.connect(harness.port, { tls: { ca: authority.ca } });
        onTestFinished(() => client.close());
        return client.send(command("AUTH", "a", "a")).expect(reply);
      };
      const silent: RespClient[] = [];
      for (let i = 0; i < MAX_CLIENTS; i++) silent.push(await harness.client());
      await waitFor(() => server.statistics.connectionCount === MAX_CLIENTS);
      for (let i = 0; i < 8; i++) await logIn(OK);
      // The table has its guaranteed minimum. Beyond that, a silent connection is closed only after `LOGIN_MS`.
      await logIn(FULL);
      clock.advance(LOGIN_MS + 1);
      for (let i = 8; i < MAX_CLIENTS; i++) await logIn(OK);
      await Promise.all(silent.map((client) => client.closed()));
      await logIn(FULL);
    },
  );
});
