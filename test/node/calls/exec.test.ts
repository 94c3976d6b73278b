import { describe, expect, it, onTestFinished } from "vitest";
import { commandLimit } from "../../../node/resp/limits.ts";
import { KeyWatchers } from "../../../node/shard/changes/key-watchers.ts";
import { command, encodeText } from "../../support/clients/resp-client.ts";
import { openHarness } from "../../support/nodes/open-nodes.ts";
import type { Harness } from "../../support/nodes/server-harness.ts";
import { waitFor } from "../../support/wait-for.ts";

const ONE_SLOT = { tables: [{ name: "default", slots: 1 }] };

describe.each([
  ["the client's node", { ...ONE_SLOT }, 0],
  ["another node", { ...ONE_SLOT, nodeCount: 2 }, 1],
])("when the slot's leader is %s", (_where, options, node) => {
  it("EXEC returns the replies of data commands and of PING in the order in which they were queued", async () => {
    const client = await (await openHarness(options)).client(node);
    client.send(command("MULTI") + command("SET", "a", 1) + command("PING") + command("INCR", "a") + command("EXEC"));
    await client.expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+PONG\r\n:2\r\n");
    await client.send(command("MULTI") + command("EXEC")).expect("+OK\r\n*0\r\n");
  });

  it("EXEC with arguments discards the transaction with an arity error", async () => {
    const client = await (await openHarness(options)).client(node);
    const reason = "wrong number of arguments for 'exec' command";
    await client.send(command("eXEC", "x")).expect(`-EXECABORT Transaction discarded because of: ${reason}\r\n`);
    client.send(command("MULTI") + command("SET", "a", 1) + command("EXEC", "x") + command("EXEC"));
    await client.expect(
      `+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: ${reason}\r\n-ERR EXEC without MULTI\r\n`,
    );
  });

  it("WATCH makes EXEC answer nil after a change by another client", async () => {
    const own = await openHarness(options);
    const client = await own.client(node);
    const other = await own.client(0);
    await client.send(command("WATCH", "a")).expect("+OK\r\n");
    await client.send(command("WATCH", "b")).expect("+OK\r\n");
    await other.send(command("SET", "a", 1)).expect("+OK\r\n");
    await client.send(command("MULTI") + command("SET", "a", 2) + command("EXEC")).expect("+OK\r\n+QUEUED\r\n*-1\r\n");
    await client.send(command("GET", "a")).expect("$1\r\n1\r\n");
    await client.send(command("WATCH", "a")).expect("+OK\r\n");
    await client
      .send(command("MULTI") + command("SET", "a", 2) + command("EXEC"))
      .expect("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
  });

  it("watching a key again does not hide an earlier change, and counts against the size limit of WATCH", async () => {
    const own = await openHarness(options);
    const client = await own.client(node);
    const other = await own.client(0);
    await client.send(command("WATCH", "a")).expect("+OK\r\n");
    await other.send(command("SET", "a", 5)).expect("+OK\r\n");
    await client.send(command("WATCH", "a")).expect("+OK\r\n");
    await client.send(command("MULTI") + command("EXEC")).expect("+OK\r\n*-1\r\n");
    const { bytes } = commandLimit;
    onTestFinished(() => void Object.assign(commandLimit, { bytes }));
    Object.assign(commandLimit, { bytes: 4 * 1024 * 1024 });
    const key = "k".repeat(60_000);
    for (let n = 0; n < 34; n++) await client.send(command("WATCH", key)).expect("+OK\r\n");
    await client
      .send(command("WATCH", key))
      .expect(
        "-ERR too many keys are watched: UNWATCH first (they count as 2102240 bytes, and the limit is 2097152)\r\n",
      );
    await client.send(command("MULTI") + command("EXEC")).expect("+OK\r\n*-1\r\n");
    await client.send(command("WATCH", key)).expect("+OK\r\n");
  });

  it("WATCH of 70,000 keys of one slot detects a change of one key, and EXEC releases them all", async () => {
    const own = await openHarness(options);
    const [client, other] = [await own.client(node), await own.client(0)];
    const watch = encodeText(["WATCH", ...Array.from({ length: 70_000 }, (_, i) => `{a}${i}`)]);
    const [asked, released] = [countCalls("versionOf"), countCalls("release")];
    await client.send(`${watch}MULTI\r\nEXEC\r\n${watch}`).expect("+OK\r\n+OK\r\n*0\r\n+OK\r\n");
    await other.send(command("SET", "{a}7", 1)).expect("+OK\r\n");
    await client.send("MULTI\r\nEXEC\r\n").expect("+OK\r\n*-1\r\n");
    await waitFor(() => released.count === asked.count, { what: "all versions to be released" });
  });

  it.each([
    ["none", "*1\r\n:1\r\n"],
    ["0", "*-1\r\n"],
    ["998", "*-1\r\n"],
  ])("a thousand WATCH commands take linear work and miss no change (changed key: %s)", async (changed, reply) => {
    const own = await openHarness(options);
    const [client, other] = [await own.client(node), await own.client(0)];
    const asked = countCalls("versionOf");
    const watches = Array.from({ length: 1000 }, (_, i) => command("WATCH", `{a}${i}`));
    await client.send(watches.join("")).expect("+OK\r\n".repeat(1000));
    await other.send(command("SET", `{a}${changed}`, 1)).expect("+OK\r\n");
    await client.send("MULTI\r\nINCR a\r\nEXEC\r\n").expect(`+OK\r\n+QUEUED\r\n${reply}`);
    expect(asked.count).toBeLessThan(50_000);
  });

  it("UNWATCH and DISCARD end watches", async () => {
    const own = await openHarness(options);
    const client = await own.client(node);
    await client
      .send(command("WATCH", "a") + command("UNWATCH") + command("SET", "a", 1))
      .expect("+OK\r\n+OK\r\n+OK\r\n");
    await client
      .send(command("MULTI") + command("GET", "a") + command("EXEC"))
      .expect("+OK\r\n+QUEUED\r\n*1\r\n$1\r\n1\r\n");
    await client
      .send(command("WATCH", "a") + command("MULTI") + command("DISCARD") + command("SET", "a", 2))
      .expect("+OK\r\n".repeat(4));
    await client
      .send(command("MULTI") + command("GET", "a") + command("EXEC"))
      .expect("+OK\r\n+QUEUED\r\n*1\r\n$1\r\n2\r\n");
  });

  it("a blocking command does not wait in a transaction", async () => {
    const client = await (await openHarness(options)).client(node);
    client.send(command("MULTI") + command("BLPOP", "l", 0) + command("EXEC"));
    await client.expect("+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n");
  });
});

it("an unknown command in MULTI aborts the transaction, but a nested MULTI or WATCH does not", async () => {
  const client = await (await openHarness()).client();
  client.send(command("MULTI") + command("NOPE") + command("SET", "a", 1) + command("EXEC"));
  await client.expect(
    "+OK\r\n-ERR unknown command 'NOPE', with args beginning with: \r\n+QUEUED\r\n-EXECABORT Transaction discarded because of previous errors.\r\n",
  );
  await client.send(command("GET", "a")).expect("$-1\r\n");
  client.send(command("MULTI") + command("MULTI") + command("WATCH", "a") + command("PING") + command("EXEC"));
  await client.expect(
    "+OK\r\n-ERR MULTI calls can not be nested\r\n-ERR WATCH inside MULTI is not allowed\r\n+QUEUED\r\n*1\r\n+PONG\r\n",
  );
});

it("SELECT, AUTH and HELLO cannot switch to another table inside MULTI", async () => {
  const own = await openHarness({
    tables: [
      { name: "default", slots: 4 },
      { name: "other", slots: 4 },
    ],
  });
  const refusal = "-ERR Command not allowed inside a transaction\r\n";
  const abort = "-EXECABORT Transaction discarded because of previous errors.\r\n";
  for (const entering of [
    ["SELECT", "other"],
    ["AUTH", "other", "x"],
    ["HELLO", "2", "AUTH", "other", "x"],
  ] as const) {
    const client = await own.client();
    client.send(command("MULTI") + command(...entering) + command("SET", "a", 1) + command("EXEC"));
    await client.expect(`+OK\r\n${refusal}+QUEUED\r\n${abort}`);
    await client.send(command("GET", "a")).expect("$-1\r\n");
  }
  const client = await own.client();
  client.send(command("MULTI") + command("SELECT", 0) + command("SELECT", "default") + command("EXEC"));
  await client.expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n");
  await client
    .send(command("SELECT", "other") + command("MULTI") + command("SELECT", 0))
    .expect(`+OK\r\n+OK\r\n${refusal}`);
});

it("MULTI refuses to queue a command whose key is in another slot than the earlier keys", async () => {
  const client = await (await openHarness()).client();
  const cross = "-CROSSSLOT Keys in request don't hash to the same slot\r\n";
  client.send(command("MULTI") + command("SET", "a", 1) + command("SET", "b", 1) + command("EXEC"));
  await client.expect(`+OK\r\n+QUEUED\r\n${cross}-EXECABORT Transaction discarded because of previous errors.\r\n`);
  client.send(command("MULTI") + command("SET", "{t}a", 1) + command("SET", "{t}b", 1) + command("EXEC"));
  await client.expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n");
  await client.send(command("WATCH", "a", "b")).expect(cross);
});

it("EXEC returns an error if the write to the binlog fails", async () => {
  const own = await openHarness();
  const client = await own.client();
  await client.send(command("MULTI") + command("SET", "a", 1)).expect("+OK\r\n+QUEUED\r\n");
  own.executors.appendError = "MISCONF no log";
  await client.send(command("EXEC")).expect("-MISCONF no log\r\n");
});

it("a forwarded EXEC that the leader refuses returns a single error", async () => {
  const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
  const client = await own.client(1);
  const queue = command("MULTI") + command("SET", "a", 1) + command("PING") + command("SET", "a", 2);
  await client.send(queue).expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n");
  own.executors.appendError = "MISCONF no log";
  await client.send(command("EXEC")).expect("-MISCONF no log\r\n");
  const [table] = own.topology.value.tables.keys();
  const executor = table === undefined ? undefined : own.executors.find(table, 0);
  if (executor === undefined) throw new Error("no executor");
  executor.refusal = { reason: "limit", error: "OOM no room" };
  const aborted = "-EXECABORT Transaction discarded because of: OOM no room\r\n";
  await client.send(queue + command("EXEC")).expect(`+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n${aborted}`);
  executor.refusal = undefined;
  await client
    .send(queue + command("EXEC"))
    .expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+PONG\r\n+OK\r\n");
});

it.each([0, 1])(
  "commands with invalid arguments return their own errors in the reply of EXEC, at node %i",
  async (node) => {
    const client = await (await openHarness({ nodeCount: 2 })).client(node);
    const queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n";
    client.send(command("MULTI") + command("LMPOP", 0, "a", "LEFT") + command("MSETNX", "a", 1, "b") + command("EXEC"));
    const errors =
      "-ERR numkeys should be greater than 0\r\n-ERR wrong number of arguments for 'msetnx' command\r\n+PONG\r\n";
    await client.send(command("PING")).expect(`${queued}*2\r\n${errors}`);
  },
);

it("a table that redirects its clients still forwards WATCH and transactions to the leader", async () => {
  const own = await openHarness({ ...ONE_SLOT, nodeCount: 2 });
  const tables = new Map(
    [...own.topology.value.tables].map(([id, table]) => [id, { ...table, clientRouting: "Redirect" as const }]),
  );
  own.topology.replace({ tables });
  const client = await own.client(1);
  client.send(command("WATCH", "a") + command("MULTI") + command("SET", "a", 1) + command("EXEC"));
  await client.expect("+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
});

function executorOf(own: Harness) {
  const [table] = own.topology.value.tables.keys();
  const executor = table === undefined ? undefined : own.executors.find(table, 0);
  if (executor === undefined) throw new Error("node 0 does not lead the slot");
  return executor;
}

describe("a forwarded EXEC of one or two commands", () => {
  const exec = (...commands: readonly (readonly (string | number)[])[]) =>
    [["MULTI"], ...commands, ["EXEC"]].map((words) => command(...(words as [string]))).join("");
  const one = { text: exec(["SET", "a", 1]), queued: `+OK\r\n+QUEUED\r\n` };
  const two = { text: exec(["SET", "a", 1], ["GET", "a"]), queued: `+OK\r\n+QUEUED\r\n+QUEUED\r\n` };

  it.each([one, two])(
    "returns a single error if a limit refuses it or the binlog write fails: $queued",
    async ({ text, queued }) => {
      const own = await openHarness({ tables: [{ name: "default", slots: 1 }], nodeCount: 2 });
      const client = await own.client(1);
      const executor = executorOf(own);
      executor.refusal = { reason: "limit", error: "OOM no room" };
      await client.send(text).expect(`${queued}-EXECABORT Transaction discarded because of: OOM no room\r\n`);
      executor.refusal = undefined;
      own.executors.appendError = "MISCONF no log";
      await client.send(text).expect(`${queued}-MISCONF no log\r\n`);
      own.executors.appendError = undefined;
      await client.send(command("PING")).expect("+PONG\r\n");
    },
  );

  it.each([one, two])("is retried if the leader is not serving the slot when it arrives: $queued", async (what) => {
    const own = await openHarness({ tables: [{ name: "default", slots: 1 }], nodeCount: 2 });
    const client = await own.client(1);
    const executor = executorOf(own);
    executor.isServing = false;
    client.send(what.text);
    await waitFor(() => own.links.arrived.length > 0);
    executor.isServing = true;
    own.topology.replace({});
    const replies = what === one ? "*1\r\n+OK\r\n" : "*2\r\n+OK\r\n$1\r\n1\r\n";
    await client.expect(`${what.queued}${replies}`);
  });

  it("returns the error of a failed command inside the array of replies", async () => {
    const own = await openHarness({ tables: [{ name: "default", slots: 1 }], nodeCount: 2 });
    const client = await own.client(1);
    await client.send(command("RPUSH", "a", 1)).expect(":1\r\n");
    client.send(exec(["GET", "a"]));
    await client.expect("+OK\r\n+QUEUED\r\n*1\r\n-WRONGTYPE");
  });
});

/** Counts the calls of a `KeyWatchers` method. A vitest spy is no option, because it retains the arguments of every call. */
function countCalls(name: "versionOf" | "release"): { count: number } {
  const counter = { count: 0 };
  const original = KeyWatchers.prototype[name];
  function counting(this: KeyWatchers, ...args: unknown[]): unknown {
    counter.count++;
    return Reflect.apply(original, this, args);
  }
  Object.assign(KeyWatchers.prototype, { [name]: counting });
  onTestFinished(() => void Object.assign(KeyWatchers.prototype, { [name]: original }));
  return counter;
}
