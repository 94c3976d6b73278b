import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { startFeed } from "../../../support/backup/feed-bench.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** Starts three nodes behind a round-robin TCP load balancer. */
async function startBehindBalancer() {
  const cluster = await startThreeNodes();
  let count = 0;
  const balancer = createServer((client) => {
    const node = connect(cluster.node(count++ % 3).port, "127.0.0.1");
    client.setNoDelay().pipe(node.setNoDelay()).pipe(client);
    for (const socket of [client, node]) socket.on("error", () => undefined);
  });
  await once(balancer.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void balancer.close());
  const recorded = await startFeed(`redis://127.0.0.1:${(balancer.address() as AddressInfo).port}`);
  return { cluster, ...recorded };
}

it("a barrier of a table's change feed waits for delayed invalidations from other nodes", async () => {
  const { cluster, take } = await startBehindBalancer();
  const [writer, observer] = [await cluster.client(1), await cluster.client(0)];
  const release = cluster.links.hold("answers");
  await writer.call("SET c 1");
  const taken = take();
  // Let some round trips pass. A barrier that waited only for the feed's own node would have finished by then.
  for (let count = 0; count < 20; count++) await observer.call("PING");
  release();
  expect(await taken).toEqual({ keys: ["c"], resets: [] });
});

it("a table's change feed emits a reset after a leader change, and after a broken peer link has reconnected", async () => {
  const { cluster, feed, take } = await startBehindBalancer();
  const writer = await cluster.client(1, "SET c 1", "SET b 1");
  cluster.move(2, 1);
  expect((await take()).resets).toEqual([expect.stringContaining("changed a leader")]);
  cluster.links.disconnect();
  await waitFor(() => !feed.isIntact);
  await writer.call("SET c 2");
  await cluster.links.connect();
  expect((await take()).resets).not.toEqual([]);
  await writer.call("SET c 3");
  expect((await take()).keys).toEqual(["c"]);
});
