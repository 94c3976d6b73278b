import { describe, expect, it } from "vitest";
import { tableId } from "../../../node/meta/ids.ts";
import { hashLayout, slotOf } from "../../../node/meta/slot.ts";
import { command } from "../../support/clients/resp-client.ts";
import { type Harness, startHarness } from "../../support/nodes/server-harness.ts";
import { waitFor } from "../../support/wait-for.ts";

const TABLE = tableId(1);
const SLOTS = 16;
const slotOfName = (name: string) => slotOf(Buffer.from(name), 0, name.length, hashLayout(SLOTS));
const multi = (...commands: string[]) => command("MULTI") + commands.join("") + command("EXEC");
const queued = (count: number) => `+OK\r\n${"+QUEUED\r\n".repeat(count)}`;

let harness: Harness;

async function start() {
  harness = await startHarness({
    nodeCount: 2,
    tables: [{ name: "default", slots: SLOTS, leaders: "Together" }],
  });
  expect(new Set(["a", "b", "c"].map(slotOfName)).size).toBe(3);
}

async function untilBlocked(node: number) {
  const client = await harness.client(node);
  await waitFor(async () => {
    client.received = "";
    await client.send(command("INFO", "clients")).until(() => client.received.includes("blocked_clients"));
    return client.received.includes("blocked_clients:1");
  });
}

describe.each([
  ["the leader", 0],
  ["another node", 1],
])("in a Together table, for a client of %s", (_, node) => {
  it("a transaction can use keys of any slots, and table-wide commands such as DBSIZE", async () => {
    await start();
    const client = await harness.client(node);
    const steps = [
      command("MSET", "a", 1, "b", 2),
      command("RENAME", "a", "c"),
      command("DBSIZE"),
      command("KEYS", "c"),
    ];
    await client.send(multi(...steps)).expect(`${queued(4)}*4\r\n+OK\r\n+OK\r\n:2\r\n*1\r\n$1\r\nc\r\n`);
    client.send(multi(command("FLUSHDB"), command("SET", "a", 3), command("RANDOMKEY"), command("SCAN", 0)));
    await client.expect(`${queued(4)}*4\r\n+OK\r\n+OK\r\n$1\r\na\r\n*2\r\n$1\r\n0\r\n*1\r\n$1\r\na\r\n`);
  });

  it.each(["a", "b", "c"])("a change of a watched key aborts a transaction in another slot (key %s)", async (key) => {
    await start();
    const [client, other] = [await harness.client(node), await harness.client(0)];
    const watch = command("WATCH", "a", "b") + command("WATCH", "c");
    await client.send(watch + multi(command("INCR", "d"))).expect(`+OK\r\n+OK\r\n${queued(1)}*1\r\n:1\r\n`);
    await client.send(watch).expect("+OK\r\n+OK\r\n");
    await other.send(command("SET", key, 1)).expect("+OK\r\n");
    await client.send(multi(command("INCR", "d"))).expect(`${queued(1)}*-1\r\n`);
  });

  it("BRPOP and BLMOVE work with keys of different slots", async () => {
    await start();
    const [popper, mover, writer] = [
      await harness.client(node),
      await harness.client(1 - node),
      await harness.client(0),
    ];
    popper.send(command("BRPOP", "a", "b", 0));
    await untilBlocked(node);
    mover.send(command("BLMOVE", "c", "b", "LEFT", "RIGHT", 0));
    await untilBlocked(1 - node);
    await writer.send(command("RPUSH", "c", "x", "y")).expect(":2\r\n");
    await mover.expect("$1\r\nx\r\n");
    await popper.expect("*2\r\n$1\r\nb\r\n$1\r\nx\r\n");
    await writer.send(command("EXISTS", "a", "b") + command("LLEN", "c")).expect(":0\r\n:1\r\n");
  });

  it("a transaction changes nothing until all its slots are being served", async () => {
    await start();
    const late = harness.executors.find(TABLE, slotOfName("b"));
    if (late) late.isServing = false;
    const [client, other] = [await harness.client(node), await harness.client(0)];
    await client.send(multi(command("INCR", "a"), command("INCR", "b"))).expect(queued(2));
    await other.send(command("GET", "a")).expect("$-1\r\n");
    if (late) late.isServing = true;
    await client.expect("*2\r\n:1\r\n:1\r\n");
  });

  it("SWAPDB waits until all slots are being served", async () => {
    await start();
    const [client, other] = [await harness.client(node), await harness.client(0)];
    await client.send(command("SET", "a", 1)).expect("+OK\r\n");
    const late = harness.executors.find(TABLE, slotOfName("b"));
    if (late) late.isServing = false;
    await client.send(command("PING") + command("SWAPDB", 0, 1)).expect("+PONG\r\n");
    for (let count = 0; count < 5; count++) await other.send(command("EXISTS", "a")).expect(":1\r\n");
    if (late) late.isServing = true;
    await client
      .send(command("EXISTS", "a") + command("SWAPDB", 0, 99))
      .expect("+OK\r\n:0\r\n-ERR DB index is out of range\r\n");
  });

  it("a blocked pop has its connection closed, without an error, if its slots get different leaders", async () => {
    await start();
    const popper = await harness.client(node);
    popper.send(command("BRPOP", "a", "b", 0));
    await untilBlocked(node);
    const { tables, assignments } = harness.topology.value;
    const elsewhere = { term: 9, leader: 0, replicas: [{ id: 99 as never, node: harness.nodes[1]?.id as never }] };
    const parted = harness.executors.find(TABLE, slotOfName("b"));
    if (parted) parted.isServing = false;
    harness.topology.replace({
      tables: new Map([...tables].map(([id, table]) => [id, { ...table, leaders: undefined }])),
      assignments: new Map([[TABLE, assignments.get(TABLE)?.with(slotOfName("b"), elsewhere) ?? []]]),
    });
    await waitFor(() => popper.socket.destroyed || popper.received !== "");
    expect(popper.received).toBe("");
  });

  it("a multi-slot transaction is aborted if the table becomes Spread before EXEC", async () => {
    await start();
    const client = await harness.client(node);
    await client.send(command("MULTI") + command("SET", "a", 1) + command("SET", "b", 1)).expect(queued(2));
    const tables = [...harness.topology.value.tables].map(
      ([id, table]) => [id, { ...table, leaders: undefined }] as const,
    );
    harness.topology.replace({ tables: new Map(tables) });
    const refusal = "CROSSSLOT Keys in request don't hash to the same slot";
    client.send(command("EXEC") + command("EXISTS", "a", "b"));
    await client.expect(`-EXECABORT Transaction discarded because of: ${refusal}\r\n:0\r\n`);
  });
});

it("a Together table answers CROSSSLOT while its slots are not yet on the same nodes", async () => {
  await start();
  const { assignments } = harness.topology.value;
  const elsewhere = { term: 1, leader: 0, replicas: [{ id: 99 as never, node: harness.nodes[1]?.id as never }] };
  harness.topology.replace({ assignments: new Map([[TABLE, assignments.get(TABLE)?.with(0, elsewhere) ?? []]]) });
  const client = await harness.client();
  await client.send(command("RENAME", "a", "b")).until(() => client.received.endsWith("\n"));
  expect(client.received).toMatch(/^-CROSSSLOT Keys in request don't hash to the same slot\r\n/);
});
