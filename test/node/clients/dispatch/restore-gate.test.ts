/** Tests which commands a table accepts while it is being restored, and PKRESTORE, with real sockets and a scripted manager. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { RESTORING } from "../../../../node/calls/replies/refusals.ts";
import type { RelayRestoreStep } from "../../../../node/clients/dispatch/restore-gate.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import type { RestoreStep } from "../../../../node/meta/api/backup-api.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { type Harness, startHarness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const LOADING = `-${RESTORING}\r\n`;
const OK = "+OK\r\n";
const PROGRESS = { doneSlots: 1, totalSlots: 4, doneBytes: 5, totalBytes: 9, keyCount: 2, bytesPerSecond: 3 };

let harness: Harness;
let steps: RestoreStep[];
let clients: RespClient[];

beforeEach(async () => {
  const tables = [
    { name: "default", slots: 4 },
    { name: "other", slots: 1 },
  ];
  harness = await startHarness({ nodeCount: 2, tables });
  steps = [];
  clients = [];
});
afterEach(() => {
  for (const client of clients) client.close();
});

function mark(name: string, isRestoring: boolean): void {
  const tables = new Map(harness.topology.value.tables);
  for (const [id, table] of tables)
    if (table.name === name) tables.set(id, { ...table, isRestoring: isRestoring || undefined });
  harness.topology.replace({ tables });
}

const manager: RelayRestoreStep = async ({ action }) => {
  if (action !== "report" && action !== "state") mark("default", action === "begin");
  return { state: action === "begin" ? "restoring" : "restored", isApplied: true };
};

function useManager(relay = manager): void {
  for (const { server } of harness.nodes) {
    server.restoreGate.useManagers((step) => {
      steps.push(step);
      return relay(step);
    });
  }
}

async function connect(node = 0): Promise<(line: string, ...rest: string[]) => Promise<string>> {
  const client = await RespClient.connect(harness.node(node).port, { protocol: 2 });
  clients.push(client);
  return async (line, ...rest) => String(await client.exchange([[...line.split(" "), ...rest]]));
}

test("during a restore, every node answers LOADING to every data command, even after READONLY", async () => {
  mark("default", true);
  const commands = dataCommands.map(({ name, arity }) => {
    const words = name.split("|");
    return [...words, ...Array.from({ length: Math.abs(arity) - words.length }, () => "1")];
  });
  const others = ["WATCH k", "CLUSTER GETKEYSINSLOT 1 1", "CLUSTER COUNTKEYSINSLOT 1", "FUNCTION STATS"];
  commands.push(...others.map((line) => line.split(" ")));
  for (const node of [0, 1]) {
    const call = await connect(node);
    if (node === 1) expect(await call("READONLY")).toBe(OK);
    const replies = (await clients[node]?.exchange(commands)) ?? [];
    expect(commands.filter((_, i) => String(replies[i]) !== LOADING)).toEqual([]);
  }
});

test("a restore affects neither commands that use no data nor other tables", async () => {
  mark("default", true);
  const call = await connect();
  const lines = ["PING", "HELLO 2", "AUTH default x", "CLUSTER SLOTS", "CLIENT ID", "CONFIG GET port", "SELECT 3"];
  for (const line of [...lines, "INFO", "PUBLISH c m", "PKRESTORE HELP"])
    expect(await call(line), line).not.toMatch(/^-/);
  expect(await call("GET k")).toBe(LOADING);
  await call("SELECT other");
  expect(await call("SET k v")).toBe(OK);
});

test("a transaction is aborted whether it was queued before or after a restore began", async () => {
  const call = await connect();
  await call("MULTI");
  await call("SET k v");
  mark("default", true);
  expect(await call("EXEC")).toBe(`-EXECABORT Transaction discarded because of: ${RESTORING}\r\n`);
  await call("MULTI");
  expect(await call("SET k v")).toBe(LOADING);
  mark("default", false);
  expect(await call("EXEC")).toMatch(/^-EXECABORT/);
  expect(await call("GET k")).toBe("$-1\r\n");
});

test("PKRESTORE BEGIN ends the table's blocked pops with LOADING on all nodes, so that they pop no restored data", async () => {
  useManager();
  const [here, there, elsewhere, restore] = [await connect(), await connect(1), await connect(), await connect()];
  await elsewhere("SELECT other");
  const waits = [here("BLPOP list 0"), there("BLPOP list 0")];
  const untouched = elsewhere("BLPOP list 0");
  await waitFor(() => harness.nodes.map(({ server }) => server.clients.blockedCount).join() === "2,1");
  expect(await restore("PKRESTORE BEGIN")).toBe(OK);
  expect(await Promise.all(waits)).toEqual([LOADING, LOADING]);
  await restore("RPUSH list a");
  expect(await restore("RPUSH list b")).toBe(":2\r\n");
  await restore("SELECT other");
  await restore("RPUSH list c");
  expect(await untouched).toContain("c");
});

test("PKRESTORE BEGIN gives its connection access to the table that is being restored, until END or RESET", async () => {
  useManager();
  const [first, second] = [await connect(), await connect(1)];
  expect(await first("PKRESTORE BEGIN")).toBe(OK);
  expect(await first("MSET a 1 b 2 c 3 d 4")).toBe(OK);
  await first("SELECT 5");
  expect(await first("SET a 5")).toBe(OK);
  expect(await second("GET a")).toBe(LOADING);
  expect(await second("PKRESTORE STATE")).toBe("+restoring\r\n");
  expect(await second("PKRESTORE BEGIN")).toBe(OK);
  expect(await second("GET b")).toBe("$1\r\n2\r\n");
  expect(steps.map(({ action }) => action)).toEqual(["begin"]);
  await second("RESET");
  expect(await second("GET b")).toBe(LOADING);
  mark("other", true);
  await first("SELECT other");
  expect(await first("GET a")).toBe(LOADING);
  await first("SELECT default");
  expect(await first("PKRESTORE REPORT", JSON.stringify(PROGRESS))).toBe(OK);
  expect(await first("PKRESTORE END", JSON.stringify(PROGRESS))).toBe(OK);
  expect(steps.at(-1)).toEqual({ table: 1, action: "end", progress: PROGRESS });
  expect(await second("GET b")).toBe("$1\r\n2\r\n");
  expect(await second("PKRESTORE STATE")).toBe("+restored\r\n");
  mark("default", true);
  expect(await first("GET a")).toBe(LOADING);
  expect(await first("PKRESTORE ABORT")).toBe(OK);
});

test("PKRESTORE BEGIN answers TRYAGAIN until all nodes have closed the table to other clients", async () => {
  let isApplied = false;
  useManager(async (step) => ({ ...(await manager(step)), isApplied }));
  const call = await connect();
  for (let i = 0; i < 2; i++) expect(await call("PKRESTORE BEGIN")).toMatch(/^-TRYAGAIN not all nodes/);
  expect(await call("GET k")).toBe(LOADING);
  isApplied = true;
  expect(await call("PKRESTORE BEGIN")).toBe(OK);
});

test("PKRESTORE has distinct errors for a refused restore, an unreachable manager and an unsupported cluster", async () => {
  const call = await connect();
  expect(await call("PKRESTORE BEGIN")).toMatch(/^-NOTSUPPORTED .*not supported by a node without managers/);
  useManager(() => Promise.reject(new OperatingError("HttpFailed", "ECONNREFUSED")));
  expect(await call("PKRESTORE STATE")).toBe("-TRYAGAIN no manager answered: ECONNREFUSED\r\n");
  useManager(() => Promise.reject(new OperatingError("RestoreRefused", "long", { data: { refusal: "it has keys" } })));
  expect(await call("PKRESTORE BEGIN")).toBe("-ERR it has keys\r\n");
  const data = { refusal: "no", reason: "TargetNotEmpty" };
  useManager(() => Promise.reject(new OperatingError("RestoreRefused", "long", { data })));
  expect(await call("PKRESTORE BEGIN")).toBe("-ERR no [reason=TargetNotEmpty]\r\n");
  expect(await call("PKRESTORE END", "{\r\n")).toMatch(/^-ERR invalid progress: is not JSON/);
  expect(await call("PKRESTORE REPORT", '{"doneSlots":-1}')).toMatch(/^-ERR invalid progress, doneSlots: /);
  expect(await call("PKRESTORE REPORT", " ".repeat(20_000))).toMatch(/^-ERR the progress is longer/);
});
