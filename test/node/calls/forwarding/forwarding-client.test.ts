/** Tests how full, slow and broken peer links affect the clients of a node that forwards their commands. */

import { describe, expect, it } from "vitest";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import type { HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { TRANSPORTS } from "../../../support/replication/transports.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;
const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;
const EXEC_SET = command("MULTI") + command("SET", "a", "mine") + command("EXEC");

/** Starts two nodes. Node 0 leads the only slot, and `client` is connected to node 1. */
async function start(options: HarnessOptions = {}) {
  const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }], ...options });
  const { calls, server } = own.node(1);
  return {
    own,
    links: own.links,
    forwarder: calls.forwardingClient,
    server,
    client: await own.client(1),
    atLeader: await own.client(0),
  };
}

describe("when the link to the leader breaks", () => {
  /** Sends the commands, and cuts the link once `count` of them have reached the leader, before any reply returns. */
  async function cutAfter(commands: string, count: number) {
    const started = await start();
    const { links, client, atLeader } = started;
    await atLeader.send(command("SET", "a", 1)).expect("+OK\r\n");
    links.hold("answers");
    client.send(commands);
    await waitFor(() => links.arrived.length === count);
    links.cut();
    return started;
  }

  it.each([
    ["GET", command("GET", "a"), bulk("1")],
    [
      "an EXEC of reads",
      command("MULTI") + command("GET", "a") + command("EXEC"),
      `+OK\r\n+QUEUED\r\n*1\r\n${bulk("1")}`,
    ],
  ])("a read is retried without an error, and counted once in commandstats: %s", async (_name, commands, replies) => {
    const { client, links } = await cutAfter(commands, 1);
    await client.expect(replies);
    expect(links.arrived).toEqual(["GET", "GET"]);
    client.send(command("INFO", "commandstats"));
    await waitFor(() => client.received.includes("cmdstat_get:calls=1,"));
  });

  it("reads over several slots are retried without an error", async () => {
    const { own, links, client } = await start({ tables: [{ name: "default", slots: 2 }] });
    await client.send(command("MSET", "a", 1, "b", 2)).expect("+OK\r\n");
    links.hold("answers");
    const other = (await own.client(1)).send(command("DBSIZE"));
    client.send(command("MGET", "a", "b"));
    await waitFor(() => links.arrived.length === 3);
    links.cut();
    await client.expect(`*2\r\n${bulk("1")}${bulk("2")}`);
    await other.expect(":2\r\n");
  });

  it("a write in flight gets `outcome unknown` and is not resent", async () => {
    const { client, links } = await cutAfter(command("GET", "b") + command("INCR", "a") + command("GET", "a"), 3);
    await waitFor(() => client.received.endsWith(bulk("2")));
    expect(client.received).toMatch(/^\$-1\r\n-ERR outcome unknown[^\r]*\r\n\$1\r\n2\r\n$/);
    expect(client.received.match(/may have been executed/g)).toHaveLength(1);
    expect(links.arrived).toEqual(["GET", "INCR", "GET", "GET", "GET"]);
  });

  it("a read gets TRYAGAIN if a retry could see a write that was pipelined after it", async () => {
    const { client } = await cutAfter(command("GET", "a") + command("DEL", "a"), 2);
    await waitFor(() => client.received.includes("outcome unknown"));
    expect(client.received).toMatch(/^-TRYAGAIN /);
  });

  it("a blocked pop ends with a closed connection, but a WATCH stays valid", async () => {
    const { own, links, client, atLeader } = await start();
    await client.send(command("WATCH", "a")).expect("+OK\r\n");
    const blocked = (await own.client(1)).send(command("BLPOP", "l", 0));
    await waitFor(() => links.arrived.length === 1);
    links.cut();
    await blocked.closed();
    expect(blocked.received).toBe("");
    await client.send(EXEC_SET).expect("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    await atLeader.send(command("RPUSH", "l", 1) + command("EXISTS", "l", "a")).expect(":1\r\n:2\r\n");
  });
});

describe("forwarded commands that the node stops waiting for", () => {
  it("end as if the link had broken, while other commands on the link still get their replies", async () => {
    const { own, links, forwarder, client, atLeader } = await start();
    const peer = forwarder.find(own.node(0).id);
    const release = links.hold("answers");
    const kept = (await own.client(1)).send(command("INCR", "kept"));
    const reader = (await own.client(1)).send(command("GET", "a"));
    const blocked = (await own.client(1)).send(command("BLPOP", "l", 0));
    client.send(command("INCR", "n"));
    await waitFor(() => links.arrived.length === 4);
    await atLeader.send(command("SET", "a", "new")).expect("+OK\r\n");
    peer?.abandon((call) => call.kind === "command" && call.argv.text(1) !== "kept", "a test");
    await client.expect("-ERR outcome unknown");
    await blocked.closed();
    expect(blocked.received).toBe("");
    release();
    await kept.expect(":1\r\n");
    // The abandoned GET was sent again. The late reply to its first attempt is nil, and must be ignored.
    await reader.expect(bulk("new"));
    await waitFor(() => forwarder.inFlightCount === 0);
    await atLeader.send(command("RPUSH", "l", 1) + command("EXISTS", "l")).expect(":1\r\n:1\r\n");
    expect(peer?.link.isOpen).toBe(true);
  });
});

describe("without a link to the leader", () => {
  it("commands wait for the link, and are then forwarded in order", async () => {
    const { own, links, client, server } = await start();
    links.disconnect();
    client.send(command("APPEND", "s", "x") + command("APPEND", "s", "y") + command("GET", "s"));
    const watcher = (await own.client(1)).send(command("WATCH", "a") + EXEC_SET);
    await waitFor(() => server.statistics.readCount === 2);
    await links.connect();
    await client.expect(`:1\r\n:2\r\n${bulk("xy")}`);
    await watcher.expect("+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
  });

  it("all commands of a pipeline fail with CLUSTERDOWN after one shared timeout, and none is executed", async () => {
    const clock = new VirtualClock();
    const { links, client, server } = await start({ clock });
    links.disconnect();
    client.send(command("INCR", "a").repeat(50));
    await waitFor(() => server.statistics.readCount === 1);
    await clock.advanceAsync(5200);
    await waitFor(() => client.received.match(/-CLUSTERDOWN The cluster is down\r/g)?.length === 50);
    await links.connect();
    client.received = "";
    await client.send(command("INCR", "a") + command("INFO", "commandstats")).expect(":1\r\n");
    await waitFor(() => /cmdstat_incr:calls=1,.*rejected_calls=50,/.test(client.received));
  });
});

describe.each(TRANSPORTS)("over %s", (_name, tls) => {
  it.each([200_000, 3 * MIB])(
    "a congested link delays writes instead of refusing them, with values of %i bytes",
    async (sizeBytes) => {
      const { own, links, forwarder, server } = await start({ links: { tls, limits: { maxQueuedBytes: 1024 } } });
      const release = links.hold("requests");
      const clients = await Promise.all(Array.from({ length: 10 }, () => own.client(1)));
      const count = sizeBytes > MIB ? 1 : 15;
      for (const [i, client] of clients.entries()) {
        client.send(command("SET", i, "v".repeat(sizeBytes)).repeat(count) + command("APPEND", i, "!"));
      }
      // Finds the clients that have sent more commands than their node has accepted so far.
      const held = () =>
        [...server.clients.all()].filter(
          ({ bufferUse, session }) => session.lane.isHeldUp || bufferUse.inputBytes > MIB,
        );
      await waitFor(() => held().length === 10);
      expect(forwarder.inFlightCount * sizeBytes).toBeLessThan(20 * MIB);
      release();
      for (const client of clients) await client.expect(`${"+OK\r\n".repeat(count)}:${sizeBytes + 1}\r\n`);
      expect(links.peers.flatMap(({ closed }) => closed)).toEqual([]);
    },
  );

  it("a small reply overtakes the large one of another client", async () => {
    const { own, links, client, atLeader, server } = await start({ links: { tls } });
    const value = "0123456789".repeat(3 * MIB);
    await atLeader.send(command("SET", "a", value)).expect("+OK\r\n");
    const release = links.hold("answers");
    const other = await own.client(1);
    await other.send(command("PING")).expect("+PONG\r\n");
    // Both commands are forwarded in one message. A cache miss delays the small reply until the large one is on the link.
    const loaded = Promise.withResolvers<void>();
    const [executor] = own.executors.leading(1 as never);
    Object.assign(executor ?? {}, { missNext: 1, loaded: () => loaded.promise });
    other.send(command("STRLEN", "a"));
    client.send(command("GET", "a"));
    await waitFor(() => [...(links.peers[0]?.links ?? [])].some((link) => !link.hasLargeRoom));
    loaded.resolve();
    await atLeader.send(command("PING")).expect("+PONG\r\n");
    const answered: string[] = [];
    server.statistics.count = (plan) => answered.push(plan.command.name) > 0;
    release();
    await other.expect(`:${value.length}\r\n`);
    await client.expect(bulk(value));
    expect(answered).toEqual(["strlen", "get"]);
  });
});

it("forwarded replies use bounded memory when a client switches from small to large values and stops reading", async () => {
  const { own, client, atLeader, forwarder, server } = await start();
  const value = "v".repeat(200_000);
  await atLeader.send(command("SET", "a", value)).expect("+OK\r\n");
  await client.send(command("GET", "b").repeat(200)).expect("$-1\r\n".repeat(200));
  client.socket.pause();
  client.send(command("GET", "a").repeat(300));
  const heldBytes = () => [...server.clients.all()][0]?.bufferUse.outputBytes ?? 0;
  await waitFor(() => heldBytes() > MIB && forwarder.inFlightCount === 0);
  await (await own.client(1)).send(command("STRLEN", "a")).expect(":200000\r\n");
  expect(heldBytes()).toBeLessThan(16 * MIB);
  client.socket.resume();
  await client.expect(bulk(value).repeat(300));
});

it("a second forwarded WATCH does not hide a change of the keys that were watched first", async () => {
  const { client, atLeader } = await start();
  await client.send(command("WATCH", "a")).expect("+OK\r\n");
  await atLeader.send(command("SET", "a", 1)).expect("+OK\r\n");
  await client.send(command("WATCH", "b") + EXEC_SET).expect("+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n");
  client.send(command("WATCH", "a") + command("WATCH", "b") + EXEC_SET);
  await client.expect("+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
});

it("an element that the leader has popped still reaches a client that has half-closed its connection meanwhile", async () => {
  const { links, client, atLeader, own } = await start();
  const release = links.hold("answers");
  await atLeader.send(command("RPUSH", "l", 1)).expect(":1\r\n");
  client.send(command("BLPOP", "l", 0));
  await waitFor(async () => (await atLeader.ask("LLEN", "l")) === 0);
  client.socket.end();
  await (await own.client(1)).send(command("PING")).expect("+PONG\r\n");
  release();
  await client.expect(`*2\r\n${bulk("l")}${bulk("1")}`);
});
