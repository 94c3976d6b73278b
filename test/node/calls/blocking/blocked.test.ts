import { describe, it } from "vitest";
import { readInfoNumber } from "../../../support/clients/common-calls.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import type { Harness, HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

function start(options: HarnessOptions = {}): Promise<Harness> {
  return openHarness({ tables: [{ name: "default", slots: 1 }], ...options });
}

/** Waits until `count` clients of the first node are blocked. */
async function blocked(forwarder: RespClient, count: number): Promise<void> {
  await waitFor(async () => (await readInfoNumber(forwarder, "blocked_clients")) === count, {
    what: `${count} blocked clients`,
  });
}

describe("blocking commands at the slot's leader", () => {
  it("blocked clients are served in arrival order, one element each", async () => {
    const own = await start();
    const forwarder = await own.client();
    const clients: RespClient[] = [];
    for (let i = 0; i < 3; i++) {
      const client = await own.client();
      client.send(command("BLPOP", "other", "l", 0));
      clients.push(client);
      await blocked(forwarder, i + 1);
    }
    await forwarder.send(command("RPUSH", "l", "x", "y")).expect(":2\r\n");
    await clients[0]?.expect("*2\r\n$1\r\nl\r\n$1\r\nx\r\n");
    await clients[1]?.expect("*2\r\n$1\r\nl\r\n$1\r\ny\r\n");
    await blocked(forwarder, 1);
    clients[2]?.socket.destroy();
    await blocked(forwarder, 0);
    await forwarder.send(command("RPUSH", "l", "z") + command("LLEN", "l")).expect(":1\r\n:1\r\n");
  });

  it("BLPOP is not woken by a transaction that pushes to its list and then replaces it with a string", async () => {
    const own = await start();
    const forwarder = await own.client();
    const client = await own.client();
    client.send(command("BLPOP", "l", 0));
    await blocked(forwarder, 1);
    forwarder.send(
      command("MULTI") + command("LPUSH", "l", 1) + command("DEL", "l") + command("SET", "l", "s") + command("EXEC"),
    );
    await forwarder.expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n:1\r\n+OK\r\n");
    await blocked(forwarder, 1);
    forwarder.send(command("DEL", "l") + command("RPUSH", "l", 2));
    await forwarder.expect(":1\r\n:1\r\n");
    await client.expect("*2\r\n$1\r\nl\r\n$1\r\n2\r\n");
  });

  it("a blocked client is served from the key that was written first, whatever its other keys hold", async () => {
    const own = await start();
    const forwarder = await own.client();
    const [lists, sets, counted] = [await own.client(), await own.client(), await own.client()];
    lists.send(command("BLPOP", "a", "b", 0));
    sets.send(command("BZPOPMIN", "a", "z", 0));
    counted.send(command("BLMPOP", 0, 3, "a", "c", "d", "RIGHT", "COUNT", 2));
    await blocked(forwarder, 3);
    await forwarder.send(command("SET", "a", "x") + command("RPUSH", "b", 1)).expect("+OK\r\n:1\r\n");
    await lists.expect("*2\r\n$1\r\nb\r\n$1\r\n1\r\n");
    await forwarder.send(command("ZADD", "z", 1, "m") + command("RPUSH", "d", 1, 2, 3)).expect(":1\r\n:3\r\n");
    await sets.expect("*3\r\n$1\r\nz\r\n$1\r\nm\r\n$1\r\n1\r\n");
    await counted.expect("*2\r\n$1\r\nd\r\n*2\r\n$1\r\n3\r\n$1\r\n2\r\n");
    // A BLPOP that need not wait uses the first key that exists, even if that key has the wrong type.
    await forwarder.send(command("BLPOP", "a", "d", 0)).expect("-WRONGTYPE");
  });

  it("a blocked BLMOVE does not delay a BLPOP on its destination list", async () => {
    const own = await start();
    const forwarder = await own.client();
    const [mover, popper] = [await own.client(), await own.client()];
    mover.send(command("BLMOVE", "source", "l", "LEFT", "LEFT", 0));
    await blocked(forwarder, 1);
    popper.send(command("BLPOP", "l", 0));
    await blocked(forwarder, 2);
    await forwarder.send(command("RPUSH", "l", 1)).expect(":1\r\n");
    await popper.expect("*2\r\n$1\r\nl\r\n$1\r\n1\r\n");
  });

  it("the element that a woken BLMOVE pushes wakes a BLPOP on its destination list", async () => {
    const own = await start();
    const forwarder = await own.client();
    const first = await own.client();
    const second = await own.client();
    first.send(command("BLMOVE", "a", "b", "LEFT", "LEFT", 0));
    await blocked(forwarder, 1);
    second.send(command("BLPOP", "b", 0));
    await blocked(forwarder, 2);
    await forwarder.send(command("RPUSH", "a", "v")).expect(":1\r\n");
    await first.expect("$1\r\nv\r\n");
    await second.expect("*2\r\n$1\r\nb\r\n$1\r\nv\r\n");
  });

  it("a blocked pop ends at its timeout or on CLIENT UNBLOCK", async () => {
    const own = await start();
    const forwarder = await own.client();
    const client = await own.client();
    await client.send(command("BLPOP", "l", 0.01) + command("CLIENT", "ID")).expect("*-1\r\n:2\r\n");
    client.send(command("BZPOPMIN", "z", 0));
    await blocked(forwarder, 1);
    await forwarder.send(command("CLIENT", "UNBLOCK", 2)).expect(":1\r\n");
    await client.expect("*-1\r\n");
    client.send(command("BLPOP", "l", 0) + command("PING"));
    await blocked(forwarder, 1);
    await forwarder
      .send(command("CLIENT", "UNBLOCK", 2, "ERROR") + command("CLIENT", "UNBLOCK", 99))
      .expect(":1\r\n:0\r\n");
    await client.expect("-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n+PONG\r\n");
  });

  it("commands that are pipelined after a blocked pop wait for it", async () => {
    const own = await start();
    const forwarder = await own.client();
    const client = await own.client();
    client.send(command("BLPOP", "l", 0) + command("SET", "after", 1));
    await blocked(forwarder, 1);
    await forwarder.send(command("EXISTS", "after") + command("RPUSH", "l", 1)).expect(":0\r\n:1\r\n");
    await client.expect("*2\r\n$1\r\nl\r\n$1\r\n1\r\n+OK\r\n");
  });
});

describe("forwarded blocking commands", () => {
  it("BLPOP waits at the leader until a push, its timeout or the client's disconnect", async () => {
    const own = await start({ nodeCount: 2 });
    const forwarder = await own.client(0);
    const client = await own.client(1);
    client.send(command("BLPOP", "l", 0));
    await waitFor(() => own.links.arrived.length === 1);
    await forwarder.send(command("RPUSH", "l", 1)).expect(":1\r\n");
    await client.expect("*2\r\n$1\r\nl\r\n$1\r\n1\r\n");
    await client.send(command("BLPOP", "l", 0.01)).expect("*-1\r\n");
    client.send(command("BLPOP", "l", 0));
    await waitFor(() => own.links.arrived.length === 3);
    client.socket.destroy();
    await client.closed();
    await waitFor(
      () => own.nodes[1]?.server.clients.count === 0 && own.nodes[1].calls.forwardingClient.inFlightCount === 0,
    );
    await forwarder.send(command("RPUSH", "l", 2) + command("LLEN", "l")).expect(":1\r\n:1\r\n");
  });
});

it("CLIENT UNBLOCK ends a blocked pop with CLUSTERDOWN while its slot has no leader", async () => {
  const own = await start();
  const client = (await own.client()).send(command("BLPOP", "l", 0));
  const { server, executors } = own.nodes[0] as NonNullable<(typeof own.nodes)[0]>;
  await waitFor(() => server.clients.blockedCount === 1);
  for (const executor of executors.leading(1 as never)) executor.isServing = false;
  own.topology.replace({ assignments: new Map() });
  await (await own.client()).send(command("CLIENT", "UNBLOCK", 1)).expect(":1\r\n");
  await client.expect("-CLUSTERDOWN Hash slot not served\r\n");
});

it("CLIENT UNBLOCK does not lose an element that the leader has already popped", async () => {
  const own = await start({ nodeCount: 2 });
  const [pusher, forwarder, client] = [await own.client(0), await own.client(1), await own.client(1)];
  client.send(command("BLPOP", "l", 0));
  await waitFor(() => own.links.arrived.length === 1);
  await waitFor(() => own.nodes[1]?.server.clients.blockedCount === 1);
  // Let the leader's offer through, and hold back the reply that follows its acceptance.
  const dialer = await waitFor(() => own.links.peers[1]?.links.values().find(({ role }) => role === "dialer"));
  const { workCount } = dialer;
  const passAcceptance = own.links.hold("requests");
  await pusher.send(command("RPUSH", "l", 1)).expect(":1\r\n");
  await waitFor(() => dialer.workCount > workCount);
  const release = own.links.hold("answers");
  passAcceptance();
  await pusher.send(command("LLEN", "l")).expect(":0\r\n");
  await forwarder.send(command("CLIENT", "UNBLOCK", own.clientId(1, 2))).expect(":1\r\n");
  release();
  await client.expect("*2\r\n$1\r\nl\r\n$1\r\n1\r\n");
  client.send(command("BLPOP", "l", 0));
  await waitFor(() => own.nodes[1]?.server.clients.blockedCount === 1);
  await waitFor(() => own.links.arrived.length === 2);
  await forwarder.send(command("CLIENT", "UNBLOCK", own.clientId(1, 2), "ERROR")).expect(":1\r\n");
  await client.expect("-UNBLOCKED");
});
