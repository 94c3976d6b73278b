/** Tests the connections of a table that is deleted and then created again with the same name. */

import { createHash } from "node:crypto";
import { describe, expect, it } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { type Harness, type HarnessTable, startHarness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const OLD = tableId(1);
const NEW = tableId(7);
const HASHES = [createHash("sha256").update("pw").digest("hex")];

let harness: Harness;

async function start(table: Omit<HarnessTable, "slots">): Promise<void> {
  const tables = [
    { ...table, slots: 1 },
    { name: "other", slots: 1 },
  ];
  harness = await startHarness({ tables, adminPassword: "root" });
  const user = { name: "ann", id: 1, rules: "on ~* &* +@all", passwordHashes: HASHES };
  const withUser = { ...(harness.topology.value.tables.get(OLD) as TopologyTable), users: [user] };
  harness.topology.replace({ tables: new Map(harness.topology.value.tables).set(OLD, withUser) });
}

/** Opens a connection, sends the commands, and checks that none of them fails. */
async function connect(...lines: string[]): Promise<RespClient> {
  const client = await harness.client();
  for (const line of lines) expect(await client.send(`${line}\r\n`).takeThrough("\r\n"), line).not.toMatch(/^-/);
  return client;
}

describe.each([
  ["in one topology update", false],
  ["in two topology updates", true],
])("a table that is deleted and recreated %s", (_, hasGap) => {
  function replace(change: Partial<TopologyTable> = {}): void {
    const { topology, executors } = harness;
    const [tables, assignments] = [new Map(topology.value.tables), new Map(topology.value.assignments)];
    const [table, slots] = [tables.get(OLD) as TopologyTable, assignments.get(OLD) ?? []];
    tables.delete(OLD);
    assignments.delete(OLD);
    for (const executor of executors.leading(OLD)) executor.isServing = false;
    if (hasGap) topology.replace({ tables, assignments });
    executors.add(NEW, 0);
    topology.replace({
      tables: new Map(tables).set(NEW, { ...table, id: NEW, ...change }),
      assignments: new Map(assignments).set(NEW, slots),
    });
  }

  it.each(["orders", "default"])("closes only the connections that had logged in to it: %s", async (name) => {
    await start({ name, password: "pw" });
    const login = `AUTH ${name} pw`;
    const states = ["PING", "SUBSCRIBE c", "CLIENT TRACKING on", "MONITOR", "WATCH k", "MULTI", "SELECT other"];
    const closed = await Promise.all(states.map((line) => connect(login, line)));
    closed.push(await connect(`AUTH ${name}_ann pw`), (await connect(login)).send("BLPOP k 0\r\n"));
    const [admin, stranger, neighbour] = [
      await connect("AUTH admin root", `SELECT ${name}`),
      await connect(),
      await connect("AUTH other any"),
    ];
    await waitFor(() => harness.nodes[0]?.server.clients.blockedCount === 1);
    replace();
    for (const client of closed) await client.closed();
    await admin.send("SET k 1\r\n").expect("+OK\r\n");
    await stranger.send(`${login}\r\nGET k\r\n`).expect("+OK\r\n$1\r\n1\r\n");
    await neighbour.send("GET k\r\n").expect("$-1\r\n");
  });

  it("closes only its subscribers, tracking clients and monitors if it has no password", async () => {
    await start({ name: "default" });
    const states = ["SUBSCRIBE c", "CLIENT TRACKING on BCAST", "MONITOR"];
    const closed = await Promise.all(states.map((line) => connect(line)));
    const [plain, blocked] = [await connect("SET k 1"), (await connect()).send("BLPOP l 0\r\n")];
    const monitor = await connect("AUTH admin root", "MONITOR");
    await waitFor(() => harness.nodes[0]?.server.clients.blockedCount === 1);
    replace();
    for (const client of closed) await client.closed();
    await blocked.expect("-ERR table 'default' does not exist\r\n");
    await blocked.send("PING\r\n").expect("+PONG\r\n");
    await plain.send("GET k\r\n").expect("$-1\r\n");
    await waitFor(() => monitor.received.includes('"GET" "k"'));
  });

  it("closes its connections if it had no password before and has one now", async () => {
    await start({ name: "default" });
    const [inside, elsewhere] = [await connect("GET k"), await connect("SELECT other")];
    replace({ passwordHashes: HASHES });
    await inside.closed();
    await elsewhere.send("GET k\r\n").expect("$-1\r\n");
  });
});
