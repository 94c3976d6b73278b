import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { showEventClasses } from "../../../../node/meta/event-classes.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { command, RespClient } from "../../../support/clients/resp-client.ts";
import { LiveNode, type LiveNodeOptions } from "../../../support/nodes/live-node.ts";
import { openHarness, openNode } from "../../../support/nodes/open-nodes.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";

const NAME = "notify-keyspace-events";
const event = (name: string, key: string) => command("pmessage", "*", `__keyevent@0__:${name}`, key);
const expectSetting = (client: RespClient, value: string) =>
  client.send(command("config", "get", NAME)).expect(command(NAME, value));
const set = (client: RespClient, value: string) => client.send(command("config", "set", NAME, value)).expect("+OK\r\n");

function connectTo(node: LiveNode): RespClient {
  const client = new RespClient(node.port);
  onTestFinished(() => void client.socket.destroy());
  return client;
}

describe("notify-keyspace-events", () => {
  async function start(): Promise<Harness> {
    const tables = [
      { name: "default", slots: 1 },
      { name: "shop", slots: 1 },
    ];
    const harness = await openHarness({ nodeCount: 3, tables, adminPassword: "secret" });
    return harness;
  }

  it("is set per table, for all nodes at once, without the admin password", async () => {
    const harness = await start();
    const client = await harness.client(0);
    await set(client, "KEAn");
    for (const node of [1, 2]) await expectSetting(await harness.client(node), "AnKE");
    const shop = await harness.client(1);
    await shop.send(command("select", "shop")).expect("+OK\r\n");
    await expectSetting(shop, "");
    await client.send(command("config", "set", NAME, "", "timeout", 1)).expect("-NOPERM");
    await (await harness.client(0)).send(command("config", "set", NAME, "K?")).expect("-ERR CONFIG SET failed");
    await expectSetting(await harness.client(0), "AnKE");
  });

  it("converges on all nodes after a network partition heals", async () => {
    const harness = await start();
    harness.links.disconnect();
    const client = await harness.client(2);
    await set(await harness.client(0), "Kg");
    await set(client, "El");
    await set(client, "Ex");
    await harness.links.connect();
    const shown = () => harness.nodes.map(({ server }) => showEventClasses(server.pubsub.settings.classesOf(1)));
    await waitFor(() => shown().every((value) => value === "xE"), { what: "the last setting to win" });
  });

  it("survives a restart, and is reset if its file is damaged", async () => {
    const dataDirectory = makeFolder();
    const run = async (work: (client: RespClient) => Promise<void>) => {
      const node = await LiveNode.start({ server: { dataDirectory } });
      await work(connectTo(node)).finally(() => node.stop());
      return node.complaints.map(({ message }) => message);
    };
    await run((client) => set(client, "Egx"));
    expect(await run((client) => expectSetting(client, "gxE"))).toEqual([]);
    for (const text of ['{"tables":[{"tab', '{"tables":[{"table":1,"classes":1e9,"version":1}]}']) {
      writeFileSync(join(dataDirectory, "notifications.json"), text);
      expect(await run((client) => expectSetting(client, ""))).toEqual([
        "ignoring an unreadable notification settings file",
      ]);
    }
  });
});

describe("keyspace events", () => {
  async function start(classes: string, options: LiveNodeOptions = {}) {
    const node = await openNode({ slots: 1, ...options });
    const [client, subscriber] = [connectTo(node), connectTo(node)];
    await set(client, classes);
    await subscriber.send(command("psubscribe", "*")).expect("*3\r\n$10\r\npsubscribe\r\n$1\r\n*\r\n:1\r\n");
    const expectNoMore = () => subscriber.send(command("ping")).expect(command("pong", ""));
    return { node, client, subscriber, expectNoMore };
  }

  it("report an expired key exactly once, whether a write or active expiry removes it", async () => {
    const { node, client, subscriber, expectNoMore } = await start("Ex");
    node.plane.setActiveExpiry(false);
    await client.send(command("psetex", "a", 1, "v") + command("psetex", "b", 1, "v")).expect("+OK\r\n+OK\r\n");
    const isGone = async () => {
      client.send(command("exists", "b"));
      await client.until(() => client.received !== "");
      const { received } = client;
      client.received = "";
      return received === ":0\r\n";
    };
    await waitFor(isGone, { what: "the keys to expire" });
    await client.send(command("rpush", "a", "v")).expect(":1\r\n");
    await subscriber.expect(event("expired", "a"));
    node.plane.setActiveExpiry(true);
    await subscriber.expect(event("expired", "b"));
    await expectNoMore();
  });

  it("ignore the internal keys of function libraries, as the hit and miss counters do", async () => {
    const { node, client, expectNoMore } = await start("KEAmn");
    await client.send(command("fcall", "f", 0)).expect("-ERR Function not found\r\n");
    const library = "#!lua name=l\nredis.register_function('f', function() return 1 end)";
    await client.send(command("function", "load", library) + command("fcall", "f", 0)).expect("$1\r\nl\r\n:1\r\n");
    await expectNoMore();
    expect(node.plane.executors.keyspace).toEqual({ hits: 0, misses: 0 });
  });

  it("are not published by a follower", async () => {
    const { node, client, expectNoMore } = await start("Ex");
    node.plane.setActiveExpiry(false);
    await client.send(command("psetex", "a", 1, "v")).expect("+OK\r\n");
    const shard = node.plane.executors.find(tableId(1), 0);
    await waitFor(() => shard?.isExpiryDue(), { what: "the key to expire" });
    await client.send(command("set", "b", "v")).expect("+OK\r\n");
    for (const replica of node.plane.replicas.all()) replica.becomeFollower(replica.term + 1);
    node.plane.setActiveExpiry(true);
    await waitFor(() => node.plane.engine.expirer.expiredCount === 1, { what: "the record to be removed" });
    await expectNoMore();
    await expectNoMore();
  });

  it("are sent in execution order: a push, then the pop that it wakes, then a pipelined PUBLISH", async () => {
    const { node, client, subscriber } = await start("Elg");
    connectTo(node).send(command("blpop", "l", 0));
    await waitFor(() => node.server.clients.blockedCount === 1, { what: "the pop to block" });
    client.send(command("rpush", "l", "v") + command("publish", "c", "m"));
    const published = command("pmessage", "*", "c", "m");
    await subscriber.expect(event("rpush", "l") + event("lpop", "l") + event("del", "l") + published);
  });

  it("are not published for a command whose binlog write fails", async () => {
    const { node, client, subscriber } = await start("E$");
    const { executors } = node.plane;
    const endTurn = executors.endTurn.bind(executors);
    executors.endTurn = () => endTurn() ?? "MISCONF the disk is full";
    await client.send(command("set", "lost", "v")).expect("-MISCONF the disk is full\r\n");
    executors.endTurn = endTurn;
    client.send(command("set", "kept", "v"));
    await subscriber.expect(event("set", "kept"));
  });
});
