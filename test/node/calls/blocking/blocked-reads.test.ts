/** Tests blocking reads of streams, for clients of the leader and for clients of a node that forwards. */

import { describe, expect, it, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TABLE = tableId(1);
const NO_KEY = "-UNBLOCKED the stream key no longer exists\r\n";
const NO_GROUP = "-NOGROUP the consumer group this client was blocked on no longer exists\r\n";

const commands = (...lines: string[]) => lines.map((line) => command(...line.split(" "))).join("");
const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;
const entries = (ids: readonly number[]) =>
  `*${ids.length}\r\n${ids.map((id) => `*2\r\n${bulk(`${id}-0`)}*2\r\n${bulk("f")}${bulk("v")}`).join("")}`;
const served = (key: string, ...ids: number[]) => `*1\r\n*2\r\n${bulk(key)}${entries(ids)}`;

/** Three nodes with one slot, which node 0 leads. Readers connect to the node `via`. */
async function start(via: number) {
  const own = await openHarness({ nodeCount: 3, tables: [{ name: "default", slots: 1 }] });
  const executor = own.executors.add(TABLE, 0);
  const execute = vi.spyOn(executor, "execute");
  const writers = [await own.client(0), await own.client(1), await own.client(2)];
  let leader = 0;
  // All nodes share one executor for the slot, so a new leader has all the data, as if it had the whole log.
  for (const [node, { executors }] of own.nodes.entries())
    executors.find = () => (node === leader ? executor : undefined);
  const parkedCount = () =>
    execute.mock.calls.filter(([{ argv }], i) => {
      const isAnsweredWithStart = via !== leader && argv.text(argv.count - 1) === "$";
      return execute.mock.results[i]?.value === "block" && !isAnsweredWithStart;
    }).length;
  return {
    own,
    executor,
    execute,
    /** Runs commands at the leader. */
    write: async (...lines: string[]) => {
      const writer = writers[leader] as RespClient;
      return await writer.send(commands(...lines, "PING")).takeThrough("+PONG\r\n");
    },
    /** Sends the command from a new client, and returns that client once the command is blocked at the leader. */
    wait: async (line: string) => {
      execute.mockClear();
      const client = (await own.client(via)).send(commands(line));
      await waitFor(() => parkedCount() > 0);
      return client;
    },
    handOver: async (to: number) => {
      const node = own.node(to).id;
      const assignments = (own.topology.value.assignments.get(TABLE) ?? []).map((old) => ({
        ...old,
        term: old.term + 1,
        replicas: old.replicas.map((one) => ({ ...one, node })),
      }));
      leader = to;
      executor.isServing = false;
      own.topology.replace({ assignments: new Map([[TABLE, assignments]]) });
      await nextTurn();
      executor.isServing = true;
    },
  };
}

describe.each([
  ["the leader", 0],
  ["another node", 1],
])("blocked stream reads of a client that is connected to %s", (_, via) => {
  it("one XADD serves every XREAD that waits for an entry after a lower id, and only the XADD is logged", async () => {
    const { write, wait, executor } = await start(via);
    await write("XADD s 1 f v");
    const ahead = await wait("XREAD BLOCK 0 STREAMS s 2");
    const readers = [await wait("XREAD BLOCK 0 STREAMS s $"), await wait("XREAD BLOCK 0 STREAMS other s s $ 1 $")];
    const { index } = executor.state;
    await write("XADD s 2 f v");
    for (const reader of readers) await reader.expect(served("s", 2));
    expect(executor.state.index).toBe(index + 1);
    await write("XADD s 3 f v");
    await ahead.expect(served("s", 3));
  });

  it("XREAD keeps waiting if its key is deleted, changes its type or loses the new entry", async () => {
    const { write, wait } = await start(via);
    await write("XADD s 5 f v");
    const reader = await wait("XREAD BLOCK 0 STREAMS s $");
    await write(
      "MULTI",
      "XADD s 6 f v",
      "XDEL s 6",
      "EXEC",
      "DEL s",
      "RPUSH s x",
      "DEL s",
      "XADD s 4 f v",
      "XADD s 7 f v",
    );
    await reader.expect(served("s", 7));
  });

  it("each group serves its blocked consumers in arrival order, and does not retry the rest once the entries run out", async () => {
    const { write, wait, execute } = await start(via);
    await write("XGROUP CREATE s g $ MKSTREAM", "XGROUP CREATE s h $");
    const readers: RespClient[] = [];
    for (const who of ["g a", "g b", "g c", "g d", "g e", "h a NOACK"]) {
      readers.push(await wait(`XREADGROUP GROUP ${who} COUNT 1 BLOCK 0 STREAMS s >`));
    }
    execute.mockClear();
    await write("MULTI", "XADD s 1 f v", "XADD s 2 f v", "EXEC");
    await readers[0]?.expect(served("s", 1));
    await readers[1]?.expect(served("s", 2));
    await readers[5]?.expect(served("s", 1));
    expect(execute.mock.calls.filter(([{ argv }]) => ["d", "e"].includes(argv.text(3)))).toEqual([]);
    expect(await write("XPENDING s g", "XPENDING s h")).toMatch(/^\*4\r\n:2\r\n.*\*4\r\n:0\r\n/s);
    await write("XADD s 3 f v");
    await readers[2]?.expect(served("s", 3));
  });

  it.each([
    ["DEL s", NO_KEY],
    ["SET s v", NO_KEY],
    ["FLUSHDB", NO_KEY],
    ["RENAME s t", NO_KEY],
    ["PEXPIRE s 5", NO_KEY],
    ["XGROUP DESTROY s g", NO_GROUP],
    ["RENAME other s", NO_GROUP],
  ])("all blocked consumers get an error after %s", async (line, error) => {
    const { write, wait } = await start(via);
    await write("XGROUP CREATE s g $ MKSTREAM", "XADD other 1 f v");
    const read = "XREADGROUP GROUP g c BLOCK 0 STREAMS s >";
    const readers = [await wait(read), await wait(read)];
    await write(line);
    for (const reader of readers) await reader.expect(error);
  });

  it("a reader that had to wait gets 1,000 entries at most", async () => {
    const { write, wait } = await start(via);
    const reader = await wait("XREAD BLOCK 0 STREAMS s $");
    const ids = Array.from({ length: 1001 }, (_, i) => i + 1);
    await write("MULTI", ...ids.map((id) => `XADD s ${id} f v`), "EXEC");
    await reader.expect(served("s", ...ids.slice(0, 1000)));
  });

  it("XREAD waits only with BLOCK and outside MULTI, until its timeout or CLIENT UNBLOCK", async () => {
    const { own, wait } = await start(via);
    const client = await own.client(via);
    await client.send(commands("XREAD BLOCK 5 STREAMS s $", "XREAD STREAMS s $")).expect("*-1\r\n*-1\r\n");
    await client.send(commands("MULTI", "XREAD BLOCK 0 STREAMS s $", "EXEC")).expect("+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n");
    const reader = await wait("XREAD BLOCK 0 STREAMS s $");
    await client.send(commands(`CLIENT UNBLOCK ${own.clientId(via, 3)} ERROR`)).expect(":1\r\n");
    await reader.expect("-UNBLOCKED client unblocked");
  });

  it("later readers are still served if the first is unblocked while its key is loaded from disk", async () => {
    const { own, write, wait, executor, execute } = await start(via);
    const [first, second] = [await wait("XREAD BLOCK 0 STREAMS s 0"), await wait("XREAD BLOCK 0 STREAMS s 0")];
    const { promise, resolve } = Promise.withResolvers<void>();
    executor.onTouched({ database: 0, key: Buffer.from("s") }, () => execute.mockReturnValueOnce({ loaded: promise }));
    await write("XADD s 1 f v");
    await (await own.client(via)).send(commands(`CLIENT UNBLOCK ${own.clientId(via, 2)} ERROR`)).expect(":1\r\n");
    await first.expect("-UNBLOCKED");
    resolve();
    await second.expect(served("s", 1));
  });

  it("XREAD with the id $ misses no entry that is added during a hand-over", async () => {
    const { own, write, wait, handOver } = await start(via);
    await write("XADD s 1 f v");
    const reader = await wait("XREAD BLOCK 0 STREAMS s $");
    own.links.disconnect();
    await handOver(2);
    await write("XADD s 2 f v", "XADD s 3 f v");
    await own.links.connect();
    await reader.expect(served("s", 2, 3));
  });
});

describe("forwarded stream reads", () => {
  it("XREAD with the id $ returns each new entry exactly once if the link to the leader breaks", async () => {
    const { own, write, wait } = await start(1);
    await write("XADD s 1 f v");
    const reader = await wait("XREAD BLOCK 0 STREAMS s $");
    own.links.hold("answers");
    await write("XADD s 2 f v");
    own.links.disconnect();
    await write("XADD s 3 f v");
    await own.links.connect();
    await reader.send(commands("PING")).expect(`${served("s", 2, 3)}+PONG\r\n`);
  });

  it("XREAD gets an entry that is added while the leader's answer that resolves $ is in flight", async () => {
    const { own, write } = await start(1);
    const release = own.links.hold("answers");
    const reader = (await own.client(1)).send(commands("XREAD BLOCK 0 STREAMS s $"));
    await waitFor(() => own.links.arrived.length === 1);
    await write("XADD s 1 f v");
    release();
    await reader.expect(served("s", 1));
  });

  it("XREAD keeps waiting if a key changes its type while the leader's answer that resolves $ is in flight", async () => {
    const { own, write } = await start(1);
    const release = own.links.hold("answers");
    const reader = (await own.client(1)).send(commands("XREAD BLOCK 0 STREAMS other s $ $"));
    await waitFor(() => own.links.arrived.length === 1);
    await write("XADD other 1 f v", "SET other v", "SET s v");
    release();
    await waitFor(() => own.links.arrived.length === 2);
    await write("DEL s", "XADD s 1 f v");
    await reader.expect(served("s", 1));
  });

  it.each(["the start", "a broken link"])(
    "an XREAD that is unblocked while it resolves its start id returns nil only from the leader (resumed by %s)",
    async (what) => {
      const { own } = await start(1);
      const release = own.links.hold("answers");
      const reader = (await own.client(1)).send(commands("XREAD BLOCK 0 STREAMS s $"));
      await waitFor(() => own.links.arrived.length === 1);
      await (await own.client(1)).send(commands(`CLIENT UNBLOCK ${own.clientId(1, 2)}`)).expect(":1\r\n");
      if (what === "the start") release();
      else own.links.cut();
      await reader.expect("*-1\r\n");
      expect(own.links.arrived.length).toBeGreaterThan(1);
    },
  );

  it("after CLIENT UNBLOCK, XREAD returns an error instead of nil if the leader's reply was lost", async () => {
    const { own, write } = await start(1);
    await write("XADD s 1 f v");
    own.links.hold("answers");
    const reader = (await own.client(1)).send(commands("XREAD BLOCK 0 STREAMS s 0"));
    await waitFor(() => own.links.arrived.length === 1);
    await (await own.client(1)).send(commands(`CLIENT UNBLOCK ${own.clientId(1, 2)}`)).expect(":1\r\n");
    own.links.disconnect();
    await reader.expect("-CLUSTERDOWN");
  });

  it("reads without BLOCK are pipelined to the leader, and their client does not count as blocked", async () => {
    const { own } = await start(1);
    const release = own.links.hold("answers");
    const reader = (await own.client(1)).send(commands("XREAD STREAMS s $", "XREAD COUNT 1 STREAMS block 0"));
    await waitFor(() => own.links.arrived.length === 2);
    expect(own.nodes[1]?.server.clients.blockedCount).toBe(0);
    release();
    await reader.expect("*-1\r\n*-1\r\n");
  });

  it("XREADGROUP is not resent after the link to the leader breaks", async () => {
    const { own, write, wait } = await start(1);
    await write("XGROUP CREATE s g $ MKSTREAM");
    const reader = await wait("XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
    own.links.cut();
    await reader.closed();
    expect(reader.received).toBe("");
  });
});
