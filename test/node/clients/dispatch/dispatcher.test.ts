import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import { budget } from "../../../support/random-budget.ts";

const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;

describe("order of replies", () => {
  const key = fc.constantFrom("a", "b", "c", "d", "e", "f", "g");
  const step = fc.oneof(
    fc.record({ kind: fc.constant("append" as const), key }),
    fc.record({ kind: fc.constant("get" as const), key }),
    fc.record({ kind: fc.constant("ping" as const), key }),
    fc.record({ kind: fc.constant("mget" as const), key }),
    fc.record({ kind: fc.constant("exec" as const), key }),
    fc.record({ kind: fc.constant("dbsize" as const), key }),
  );

  it("follows the order of the commands, despite cache misses, forwarding, multi-slot commands and fragmented input", async () => {
    const { nodes, raw } = await openHarness({ nodeCount: 3 }).then((own) => ({
      nodes: own.nodes,
      raw: () => own.client(1),
    }));
    const client = await raw();
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 1, maxLength: 30 }),
        fc.array(fc.nat(), { maxLength: 5 }),
        fc.nat(5),
        async (steps, cuts, missCount) => {
          client.send(command("FLUSHALL"));
          await client.expect("+OK\r\n");
          for (const { executors } of nodes) {
            for (let slot = 0; slot < 16; slot++) {
              const executor = executors.find(1 as never, slot);
              if (executor !== undefined) executor.missNext = missCount;
            }
          }
          const model = new Map<string, string>();
          let expected = "";
          let bytes = "";
          for (const [i, { kind, key: name }] of steps.entries()) {
            const append = () => model.set(name, `${model.get(name) ?? ""}${i % 10}`);
            const value = () => (model.has(name) ? bulk(model.get(name) as string) : "$-1\r\n");
            if (kind === "append") {
              append();
              bytes += command("APPEND", name, i % 10);
              expected += `:${model.get(name)?.length}\r\n`;
            } else if (kind === "get") {
              bytes += command("GET", name);
              expected += value();
            } else if (kind === "ping") {
              bytes += command("PING", i);
              expected += bulk(String(i));
            } else if (kind === "mget") {
              bytes += command("MGET", name, "missing", name);
              expected += `*3\r\n${value()}$-1\r\n${value()}`;
            } else if (kind === "exec") {
              bytes += command("MULTI") + command("APPEND", name, i % 10) + command("GET", name) + command("EXEC");
              append();
              expected += `+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:${model.get(name)?.length}\r\n${value()}`;
            } else {
              bytes += command("DBSIZE");
              expected += `:${model.size}\r\n`;
            }
          }
          const places = [...new Set(cuts.map((cut) => cut % bytes.length))].sort((x, y) => x - y);
          let from = 0;
          for (const place of [...places, bytes.length]) {
            client.send(bytes.slice(from, place));
            from = place;
            await new Promise((resolve) => setImmediate(resolve));
          }
          await client.expect(expected);
        },
      ),
      { numRuns: budget(120), endOnFailure: true },
    );
  });
});

describe("refusals", () => {
  it.each([
    [command("NOPE", "a", "b"), "-ERR unknown command 'NOPE', with args beginning with: 'a' 'b' \r\n"],
    [command("GET"), "-ERR wrong number of arguments for 'get' command\r\n"],
    [command("CLIENT", "NOPE"), "-ERR unknown subcommand 'NOPE'. Try CLIENT HELP.\r\n"],
    [command("RENAME", "a", "b"), "-CROSSSLOT Keys in request don't hash to the same slot\r\n"],
    [command("SELECT", 16), "-ERR DB index is out of range\r\n"],
    [command("EXEC"), "-ERR EXEC without MULTI\r\n"],
    [command("DISCARD"), "-ERR DISCARD without MULTI\r\n"],
  ])("an invalid command gets its error, and the connection stays usable: %j", async (bytes, reply) => {
    const client = await (await openHarness()).client();
    await client.send(bytes).expect(reply);
    await client.send(command("PING")).expect("+PONG\r\n");
  });

  it("a failed binlog write turns the replies that depend on it into errors", async () => {
    const { raw, executors } = await openHarness().then((own) => ({
      raw: () => own.client(),
      executors: own.executors,
    }));
    const client = await raw();
    executors.appendError = "MISCONF the log cannot be written";
    await client
      .send(command("SET", "a", 1) + command("GET", "a"))
      .expect("-MISCONF the log cannot be written\r\n".repeat(2));
    await client.send(command("PING")).expect("+PONG\r\n");
  });

  it("a failed binlog write does not affect the replies of connection commands such as SELECT", async () => {
    const own = await openHarness();
    const client = await own.client();
    const refused = "-MISCONF no log\r\n";
    own.executors.appendError = "MISCONF no log";
    await client
      .send(command("SET", "a", 1) + command("SELECT", 5) + command("GET", "a") + command("SUBSCRIBE", "x", "y"))
      .expect(
        `${refused}+OK\r\n${refused}*3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\ny\r\n:2\r\n`,
      );
  });

  it("a node that cannot write its log does not refuse a transaction that it forwards", async () => {
    const own = await openHarness({ tables: [{ name: "default", slots: 1 }], nodeCount: 2 });
    const client = await own.client(1);
    for (const { executors } of own.nodes.slice(1)) executors.appendError = "MISCONF no log";
    await client
      .send(command("MULTI") + command("INCR", "a") + command("EXEC"))
      .expect("+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
  });
});

it("an internal error during WAIT fails only that command", async () => {
  const own = await openHarness({ waitFollowers: () => () => Promise.reject(new Error("nobody answers")) });
  const client = await own.client();
  client.send(command("SET", "a", 1) + command("WAIT", 1, 0) + command("PING"));
  await client.expect("+OK\r\n-ERR internal error: nobody answers\r\n+PONG\r\n");
});

describe("commands over many slots", () => {
  it("are split by slot, and their replies are merged", async () => {
    const client = await (await openHarness()).client();
    await client.send(command("MSET", "a", 1, "b", 2, "c", 3)).expect("+OK\r\n");
    await client.send(command("MGET", "c", "x", "a")).expect("*3\r\n$1\r\n3\r\n$-1\r\n$1\r\n1\r\n");
    await client.send(command("EXISTS", "a", "b", "x", "a")).expect(":3\r\n");
    await client.send(command("DBSIZE")).expect(":3\r\n");
    await client.send(command("DEL", "a", "b", "x")).expect(":2\r\n");
    await client.send(command("KEYS", "*")).expect("*1\r\n$1\r\nc\r\n");
    await client.send(command("RANDOMKEY")).expect("$1\r\nc\r\n");
    await client.send(command("FLUSHALL")).expect("+OK\r\n");
    await client.send(command("RANDOMKEY")).expect("$-1\r\n");
  });

  it("SCAN visits every slot of every node once", async () => {
    const own = await openHarness({ nodeCount: 3 });
    const client = await own.client();
    const names = Array.from({ length: 200 }, (_, i) => `key${i}`);
    await client.send(command("MSET", ...names.flatMap((name) => [name, 1]))).expect("+OK\r\n");
    const seen: string[] = [];
    let cursor = "0";
    do {
      client.received = "";
      client.send(command("SCAN", cursor, "COUNT", 7) + command("PING"));
      await client.until(() => client.received.endsWith("+PONG\r\n"));
      const words = client.received.split("\r\n").filter((line) => !/^[*$+]/.test(line) && line !== "");
      cursor = words[0] as string;
      seen.push(...words.slice(1));
    } while (cursor !== "0");
    expect(seen.toSorted()).toEqual(names.toSorted());
  });
});

describe("forwarding", () => {
  it("the local replies that queue behind a pending forwarded reply use bounded memory", async () => {
    const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 2 }] });
    const release = own.links.hold("requests");
    const client = await own.client();
    // The key "b" is in slot 0, which this node leads. The key "a" is in slot 1, which the other node leads.
    const value = "v".repeat(100_000);
    await client.send(command("SET", "b", value)).expect("+OK\r\n");
    client.send(command("GET", "a") + command("GET", "b").repeat(200));
    const [connection] = [...(own.nodes[0]?.server.clients.all() ?? [])];
    const held = () => connection?.bufferUse.outputBytes ?? 0;
    const other = await own.client();
    while (held() === 0) await other.send(command("PING")).expect("+PONG\r\n");
    for (let n = 0; n < 20; n++) await other.send(command("PING")).expect("+PONG\r\n");
    expect(held()).toBeLessThan(2 * 1024 * 1024);
    release();
    await client.expect(`$-1\r\n${`$100000\r\n${value}\r\n`.repeat(200)}`);
  });

  it("a table with clientRouting Redirect answers MOVED instead", async () => {
    const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
    const [table] = own.topology.value.tables.values();
    if (table === undefined) throw new Error("no table");
    own.topology.replace({ tables: new Map([[table.id, { ...table, clientRouting: "Redirect" }]]) });
    const client = await own.client(1);
    await client.send(command("GET", "foo")).expect("-MOVED 12182 127.0.0.1:7000\r\n");
  });
});

it("a table-wide command waits for a slot that is not being served yet, whether its leader is local or a peer", async () => {
  const own = await openHarness({ nodeCount: 2 });
  const client = await own.client(1);
  await client.send(command("MSET", ...Array.from({ length: 40 }, (_, i) => i))).expect("+OK\r\n");
  for (const node of [0, 1]) {
    const executor = own.nodes[node]?.executors.find(1 as never, node);
    if (executor === undefined) throw new Error("slot i is led by node i");
    const { recordCount } = executor;
    expect(recordCount).toBeGreaterThan(0);
    executor.isServing = false;
    client.send(command("DBSIZE"));
    const other = await own.client(1);
    for (let i = 0; i < 20; i++) await other.send(command("PING")).expect("+PONG\r\n");
    expect(client.received).toBe("");
    executor.isServing = true;
    await client.expect(":20\r\n");
  }
  await client.send(command("FLUSHALL") + command("DBSIZE")).expect("+OK\r\n:0\r\n");
});

it("EXEC completes however many disk reads it needs", async () => {
  const own = await openHarness({ tables: [{ name: "default", slots: 1 }] });
  const client = await own.client();
  const executor = own.executors.find(1 as never, 0);
  if (executor === undefined) throw new Error("there is one slot");
  // If each of these cache misses were retried with the pause for a leader change, the EXEC would time out.
  executor.missNext = 1000;
  await client.send(command("MULTI") + command("GET", "a") + command("EXEC")).expect("+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n");
});

it("a table-wide command falls back to one request per slot if the peer has a different topology epoch", async () => {
  const own = await openHarness({ nodeCount: 2 });
  const client = await own.client(0);
  await client.send(command("MSET", ...Array.from({ length: 40 }, (_, i) => i))).expect("+OK\r\n");
  own.links.onRequest = (request) => ({ ...request, epoch: 9 });
  await client.send(command("DBSIZE") + command("FLUSHALL") + command("DBSIZE")).expect(":20\r\n+OK\r\n:0\r\n");
});

it("INFO does not wait for slots that nobody serves yet", async () => {
  const own = await openHarness({ tables: [{ name: "default", slots: 2 }] });
  const client = await own.client();
  for (const executor of own.executors.leading(1 as never)) executor.isServing = false;
  client.send(command("DBSIZE"));
  const other = await own.client();
  await other.send(command("INFO", "keyspace")).expect("$");
  // DBSIZE, unlike INFO, is still waiting for the slots.
  expect(client.received).toBe("");
});
