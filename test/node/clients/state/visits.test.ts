import { beforeEach, describe, expect, it } from "vitest";
import { MAX_VISIT_BYTES, TOO_MANY_VISITS } from "../../../../node/clients/state/visits.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TABLES = ["default", "orders", "open"];
const OPEN = tableId(3);
const ADMIN = "AUTH admin root";

let cluster: Harness;
beforeEach(async () => {
  cluster = await startThreeNodes();
});

/** Changes the table `open`, or deletes it if `change` is undefined. Returns a function that restores the table. */
function changeOpen(change: { passwordHashes: string[] } | undefined): () => void {
  const { topology } = cluster;
  const before = topology.value.tables;
  const tables = new Map(before);
  if (change === undefined) tables.delete(OPEN);
  else tables.set(OPEN, { ...(before.get(OPEN) as TopologyTable), ...change });
  topology.replace({ tables });
  return () => topology.replace({ tables: before });
}

describe("keyspace notifications of other tables", () => {
  const listen = (...lines: string[]) => cluster.client(0, "HELLO 3", ...lines);

  /** Publishes a `del` event on node 1 in each table. Returns the channels on which `client` has received the event. */
  async function heard(client: RespClient): Promise<unknown[]> {
    const admin = await cluster.client(1, ADMIN);
    const witness = await cluster.client(0, "HELLO 3", "SUBSCRIBE end");
    const { pubsub } = cluster.node(1).server;
    for (const [i, name] of TABLES.entries()) {
      if ((await admin.call(`SELECT ${name}`)) !== "OK") continue;
      await admin.call("CONFIG SET notify-keyspace-events Eg");
      const table = tableId(i + 1);
      if (pubsub.heardClassesOf(table) !== 0) pubsub.announce(table, { event: "del", database: 2, key: "k" });
    }
    // One node's messages arrive in order, so all events have arrived once `witness` gets this last message.
    await admin.call("SELECT default");
    await admin.call("PUBLISH end now");
    await witness.takePushes(1);
    await client.call("PING");
    return (await client.takePushes(0)).map((push) => (push as string[]).at(-2));
  }
  const own = "__keyevent@2__:del";
  const of = (...tables: string[]) => tables.map((table) => `__keyevent@${table}:2__:del`);

  it.each([
    ["an ordinary client's standard pattern", [], "PSUBSCRIBE __keyevent@*__:del", [own]],
    ["an ordinary client's broad wildcard", [], "PSUBSCRIBE *ke*", [own]],
    ["the administrator's pattern", [ADMIN], "PSUBSCRIBE __key*__:*", [own, ...of("orders", "open")]],
    ["a pattern for all tables", [], "PSUBSCRIBE __key*@*:*__:*", of("default", "open")],
    ["a pattern for all tables, after a login", ["AUTH orders pw"], "PSUBSCRIBE __key*@*:*__:*", of(...TABLES)],
    ["a pattern for some tables", [], "PSUBSCRIBE __keyevent@o*:2__:del", of("open")],
    ["a channel of a passwordless table", [], "SUBSCRIBE __keyevent@open:2__:del", of("open")],
    ["a channel of a table with a password", [], "SUBSCRIBE __keyevent@orders:2__:del", []],
    [
      "a channel of a table with a password, as the administrator",
      [ADMIN],
      "SUBSCRIBE __keyevent@orders:2__:del",
      of("orders"),
    ],
  ])("reach a subscriber only from tables that it may access: %s", async (_, logins, subscription, channels) => {
    expect(await heard(await listen(...logins, subscription))).toEqual(channels);
  });

  it("follow changes of the subscriber's access, and stop when it unsubscribes", async () => {
    const client = await listen("PSUBSCRIBE __keyevent@*:*__:del");
    const unlock = changeOpen({ passwordHashes: ["00"] });
    expect(await heard(client)).toEqual(of("default"));
    unlock();
    expect(await heard(client)).toEqual(of("default", "open"));
    changeOpen(undefined);
    await client.call(ADMIN);
    expect(await heard(client)).toEqual(of("default", "orders"));
    expect(cluster.node(0).server.pubsub.describe()).toMatchObject({ pubsub_patterns: 1 });
    await client.call("PUNSUBSCRIBE");
    expect(await heard(client)).toEqual([]);
    expect(cluster.node(1).server.pubsub.heardClassesOf(tableId(2))).toBe(0);
  });

  it("do not include messages sent with PUBLISH in those tables, even on a keyspace channel", async () => {
    await listen(ADMIN, "PSUBSCRIBE *");
    const publisher = await cluster.client(1, "SELECT open");
    expect(await publisher.pipeline("PUBLISH news m", "PUBLISH __keyevent@open:0__:del k")).toEqual([0, 0]);
  });

  it("have a limit on the size of their subscriptions, which also applies when more tables become accessible", async () => {
    const NAME_BYTES = 30;
    const patterns = (count: number) =>
      Array.from({ length: count }, (_, i) => `__keyspace@*:0__:${i}`.padEnd(NAME_BYTES, "x"));
    const unlock = changeOpen({ passwordHashes: ["00"] });
    const client = await listen();
    const fitting = Math.floor(MAX_VISIT_BYTES / (NAME_BYTES + 400));
    expect(await client.call(["PSUBSCRIBE", ...patterns(fitting + 1)])).toEqual({ error: TOO_MANY_VISITS });
    // Discard the replies, because the test's client would take seconds to decode so many subscription confirmations.
    client.socket.removeAllListeners("data").resume();
    void client.call(["PSUBSCRIBE", ...patterns(fitting)]);
    await waitFor(() => cluster.node(0).server.pubsub.describe().pubsub_patterns === fitting, { timeoutMs: 30_000 });
    unlock();
    await waitFor(() => client.socket.destroyed, { what: "the subscriber to be closed" });
    expect(await heard(await listen("PSUBSCRIBE __key*@*:*__:*"))).toEqual(of("default", "open"));
  });
});

describe("CLIENT TRACKING BCAST on other tables", () => {
  const track = (login: string[], options: string) =>
    cluster.client(0, "HELLO 3", ...login, `CLIENT TRACKING on BCAST ${options}`.trim());

  /** In each table, writes two keys that have different leaders. Returns the key names in the client's invalidations. */
  async function reported(client: RespClient): Promise<unknown[]> {
    const admin = await cluster.client(0, ADMIN);
    for (const name of TABLES) {
      if ((await admin.call(`SELECT ${name}`)) === "OK") await admin.pipeline("SET b 1", "SET c 1");
    }
    await client.call("PING");
    return (await client.takePushes(0)).flatMap((push) => (push as string[][])[1]).sort();
  }
  const of = (table: string, ...keys: string[]) => keys.map((key) => `__table@${table}__:${key}`);

  it.each([
    ["an ordinary client without a prefix", [], "", ["b", "c"]],
    ["the administrator", [ADMIN], "", [...of("open", "b", "c"), ...of("orders", "b", "c"), "b", "c"]],
    ["a prefix of a passwordless table", [], "PREFIX __table@open__:c PREFIX b", [...of("open", "c"), "b"]],
    ["a prefix of a table with a password", [], "PREFIX __table@orders__:", []],
    ["a prefix of all tables", [], "PREFIX __table@*__:c", [...of("default", "c"), ...of("open", "c")]],
  ])("sends invalidations only for tables that the client may access: %s", async (_, login, options, names) => {
    expect(await reported(await track(login, options))).toEqual(names);
  });

  it("invalidates all keys when the client loses access to a table", async () => {
    const client = await track([], "PREFIX __table@open__:");
    const unlock = changeOpen({ passwordHashes: ["00"] });
    expect(await client.takePushes(1)).toEqual([["invalidate", null]]);
    expect(await reported(client)).toEqual([]);
    unlock();
    await client.call("CLIENT TRACKING on BCAST PREFIX x");
    expect(await reported(client)).toEqual(of("open", "b", "c"));
  });

  it("stops when the client gives up its admin login or turns tracking off", async () => {
    const client = await track([ADMIN], "");
    await client.call("AUTH default any");
    expect(await client.takePushes(1)).toContainEqual(["invalidate", null]);
    expect((await reported(client)).filter((name) => name !== null)).toEqual(["b", "c"]);
    await client.pipeline(ADMIN, "CLIENT TRACKING off");
    expect(await reported(client)).toEqual([]);
    await waitFor(() => cluster.nodes.every(({ calls }) => calls.changes.listener === undefined));
  });
});
