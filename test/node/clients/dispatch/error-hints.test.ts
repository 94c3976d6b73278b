import { expect, it } from "vitest";
import { type LogFields, type Logger, silentLogger } from "../../../../node/base/log.ts";
import { ErrorHints } from "../../../../node/clients/dispatch/error-hints.ts";
import { KeyRanges } from "../../../../node/meta/tables/key-ranges.ts";
import { ERRORS } from "../../../../node/resp/error-texts.ts";
import { startRedis } from "../../../support/backup/import-bench.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { freePort } from "../../../support/free-port.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import type { HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";

function keepingLogger() {
  const lines: LogFields[] = [];
  const log: Logger = { ...silentLogger, info: (fields, message) => lines.push({ ...fields, message }) };
  return { lines, log };
}

async function connect(options: HarnessOptions) {
  const harness = await openHarness(options);
  return await harness.client();
}

it.runIf(hasRedis)("error replies are byte for byte those of Redis 7.0", async () => {
  const open = { tables: [{ name: "default", slots: 4 }] };
  const cases: [HarnessOptions, string[], string[]][] = [
    [
      open,
      ["--enable-debug-command", "yes"],
      ["AUTH x", "ACL LOAD", "ACL SAVE", "CONFIG REWRITE", "MODULE LOAD x", "DEBUG PROTOCOL x"],
    ],
    [open, [], ["EXEC x", "CONFIG SET maxmemory-clients x"]],
    [open, [], ["x", "x_0_0_0", "normal_x_0_0"].map((value) => `CONFIG SET client-output-buffer-limit ${value}`)],
    [
      { tables: [{ name: "default", slots: 4, password: "own" }] },
      ["--requirepass", "own"],
      ["GET a", "AUTH x", "EXEC"],
    ],
    [{ tables: [{ name: "orders", slots: 4, password: "own" }] }, ["--requirepass", "own"], ["GET a", "AUTH x"]],
    [{ ...open, adminPassword: "root" }, "--user default on nopass -@all".split(" "), ["CONFIG SET timeout 0"]],
    [open, ["--cluster-enabled", "yes", "--cluster-port", `${await freePort()}`], ["RENAME a b", "REPLICAOF a 1"]],
  ];
  for (const [options, redisOptions, lines] of cases) {
    const [client, redis] = await Promise.all([connect(options), startRedis(...redisOptions)]);
    if (redisOptions.includes("--cluster-enabled")) await redis.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383");
    for (const words of lines.map((line) => line.split(" ").map((word) => word.replaceAll("_", " ")))) {
      const { error } = (await redis.ask(...words)) as { error: string };
      await client.send(command(...words)).expect(`-${error}\r\n`);
    }
  }
});

it("a CROSSSLOT error is logged with its table, its command and a remedy", async () => {
  const { lines, log } = keepingLogger();
  const client = await connect({ tables: [{ name: "default", slots: 4 }], log });
  await client.send(command("RENAME", "a", "b")).expect(`-${ERRORS.crossSlot}\r\n`);
  const message = expect.stringContaining("leaders: Together");
  expect(lines.at(-1)).toMatchObject({ table: "default", command: "rename", reply: "CROSSSLOT", message });
});

it("in a Range table, the logged remedy for CROSSSLOT suggests a key prefix instead of a hash tag", () => {
  const { lines, log } = keepingLogger();
  const table = { name: "t", exists: true, wantsTogether: false, ranges: new KeyRanges([Buffer.alloc(0)]) };
  const client = { address: "127.0.0.1:1", session: { access: { table } } };
  new ErrorHints(new VirtualClock(), log).note(Buffer.from(`-${ERRORS.crossSlot}\r\n`), client, "rename");
  expect(lines).toMatchObject([{ message: expect.stringContaining("a prefix of one range") }]);
});

it("a hint is logged once a minute for each table, with the number of errors since the last line", async () => {
  const { lines, log } = keepingLogger();
  const clock = new VirtualClock();
  const hints = new ErrorHints(clock, log);
  const note = (name: string, error: string) => {
    const table = { name, exists: true, wantsTogether: false };
    hints.note(Buffer.from(`-${error}\r\n`), { address: "127.0.0.1:1", session: { access: { table } } }, "get");
  };
  for (const error of [ERRORS.syntax, ERRORS.noAuth]) note("a", error);
  for (const table of ["a", "a", "a", "b"]) note(table, ERRORS.slotNotServed);
  await clock.advance(60_000);
  note("a", ERRORS.slotNotServed);
  expect(lines.map(({ table, suppressed }) => `${table} ${suppressed}`)).toEqual(["a 0", "b 0", "a 2"]);
});
