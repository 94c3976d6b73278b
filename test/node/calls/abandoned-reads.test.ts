/**
 * Tests clients that send the same read and then close, and counts how often the read is executed.
 * In one slot, the read waits for the disk until the test releases it.
 */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { MAX_SHARED_WAIT_MS } from "../../../node/calls/abandoned-reads.ts";
import { tableId } from "../../../node/meta/ids.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { openHarness } from "../../support/nodes/open-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

/** Starts two nodes. Node 0 leads the key b, and node 1 leads the key c. Only the slot of b is slow. */
async function start(node: number, read: string) {
  const clock = new VirtualClock();
  const harness = await openHarness({
    nodeCount: 2,
    clock,
    tables: [{ name: "default", slots: 4 }],
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const other = await harness.client(node, "RPUSH b 1", "SET c 1");
  const [expected] = await other.askAll([read]);
  const slot = present(harness.executors.find(tableId(1), 0), "the slot of b");
  const execute = slot.execute.bind(slot);
  const gate = Promise.withResolvers<void>();
  let [isSlow, executionCount, missCount] = [true, 0, 0];
  vi.spyOn(slot, "execute").mockImplementation((request, reply) => {
    const isCounted = read.toLowerCase().startsWith(request.command.name);
    if (isCounted && isSlow) missCount++;
    if (isCounted && isSlow) return { loaded: gate.promise };
    if (isCounted) executionCount++;
    return execute(request, reply);
  });
  const connectionOf = (id: number) =>
    [...harness.node(node).server.clients.all()].find(({ session }) => session.id === id);

  async function send(...lines: string[]) {
    const client: RespClient = await harness.client(node);
    const id = Number(await client.ask("CLIENT", "ID"));
    const replies = client.pipeline(...(lines.length > 0 ? lines : [read]));
    await waitFor(() => connectionOf(id)?.queue.isEmpty === false);
    const end = async (): Promise<void> => {
      client.socket.end();
      await waitFor(() => connectionOf(id)?.session.lane.hasInputEnded);
    };
    return { id, client, replies, end };
  }
  async function abandon(...lines: string[]) {
    const sent = await send(...lines);
    await sent.end();
    return sent;
  }
  /** Returns the clients' replies, and how often the slow slot has executed the read. */
  async function finish(clients: readonly { replies: Promise<unknown[]> }[]) {
    await other.ask("LLEN", "b");
    isSlow = false;
    gate.resolve();
    const replies = (await Promise.all(clients.map((one) => one.replies))).flat();
    await waitFor(() => harness.node(node).calls.forwardingClient.inFlightCount === 0);
    return { replies, executionCount };
  }
  return { clock, other, expected, send, abandon, finish, connectionOf, countMisses: () => missCount };
}

describe.each([0, 1])("for clients of node %i", (node) => {
  describe.each(["KEYS *", "SCAN 0 COUNT 1000", "LRANGE b 0 -1", "JSON.MGET {b}j {c}j $"])("%s", (read) => {
    test("identical reads of half-closed connections share one execution, in whichever order the connections close", async () => {
      const { expected, send, abandon, finish } = await start(node, read);
      const clients = [await send(), await send(), await send()];
      for (const at of [1, 0, 2]) await clients[at]?.end();
      clients.push(await abandon(), await abandon());
      expect(await finish(clients)).toEqual({ replies: clients.map(() => expected), executionCount: 1 });
    });

    test("a retry replaces the abandoned read, and open connections keep their own executions", async () => {
      const { expected, send, abandon, finish } = await start(node, read);
      const clients = [await abandon(), await send(), await send()];
      expect(await finish(clients)).toEqual({ replies: clients.map(() => expected), executionCount: 2 });
    });

    test("a shared read is still answered if the connection that executes it is reset or killed", async () => {
      const { other, expected, send, abandon, finish, connectionOf } = await start(node, read);
      const clients = [await abandon(), await abandon()];
      const [killed, reset] = [await abandon(), await send()];
      reset.client.socket.resetAndDestroy();
      await waitFor(() => connectionOf(reset.id) === undefined);
      await other.ask("CLIENT", "KILL", "ID", killed.id);
      expect(await finish(clients)).toEqual({ replies: [expected, expected], executionCount: 1 });
    });
  });

  test.each(["KEYS *", "SCAN 0 COUNT 1000"])(
    "retries of the same command cause only one disk read: %s",
    async (read) => {
      const { abandon, finish, countMisses } = await start(node, read);
      await finish([await abandon(), await abandon(), await abandon()]);
      expect(countMisses()).toBe(1);
    },
  );

  test("a reply that several reads share includes every write that was acknowledged before the last read was sent", async () => {
    const { other, abandon, finish } = await start(node, "KEYS *");
    await abandon();
    await other.ask("SET", "{c}later", 1);
    expect((await finish([await abandon()])).replies[0]).toContain("{c}later");
  });

  test("reads with other arguments or another database are not merged", async () => {
    const { abandon, finish } = await start(node, "KEYS b");
    const clients = [await abandon(), await abandon("KEYS c"), await abandon("SELECT 1", "KEYS b")];
    expect((await finish(clients)).replies).toEqual([["b"], ["c"], "OK", []]);
  });

  test("a write that is pipelined after an abandoned read is still executed, in order", async () => {
    const { abandon, finish } = await start(node, "LRANGE b 0 -1");
    const first = await abandon("LRANGE b 0 -1", "RPUSH b 2");
    await abandon();
    expect((await finish([first])).replies).toEqual([["1"], 2]);
  });
});

test("a client that keeps retrying a read does not keep restarting it, so two executions answer all retries", async () => {
  const { clock, expected, abandon, finish } = await start(0, "LRANGE b 0 -1");
  const clients = [];
  for (let i = 0; i < 5; i++) {
    clients.push(await abandon());
    clock.advance(MAX_SHARED_WAIT_MS);
  }
  expect(await finish(clients)).toEqual({ replies: clients.map(() => expected), executionCount: 2 });
});
