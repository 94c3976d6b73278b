/** A local cluster is converted to RocksDB and back while clients write. */

import { expect, onTestFinished, test } from "vitest";
import type { NodeReply } from "../../node/meta/api/manager-api.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";

const manifest = (engine: string): string => `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: engines}
spec:
  nodes: {replicas: 2, storage: {engine: ${engine}}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: engines}, slots: 4, replicas: 2}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: single}
spec: {clusterRef: {name: engines}, slots: 4, replicas: 1}
`;

test("converting from LevelDB to RocksDB and back loses no write, with one replica or two", async () => {
  const cluster = await LocalClusterProcess.create("engines", 2);
  onTestFinished(() => cluster.remove());
  const fileFor = (engine: string): string => cluster.writeManifest(manifest(engine));
  const engines = async (): Promise<unknown[]> => {
    const { nodes } = JSON.parse((await cluster.status("-o", "json")).stdout) as { nodes: NodeReply[] };
    return nodes.map(({ engine }) => engine);
  };
  expect(await cluster.up(fileFor("LevelDB"))).toMatchObject({ code: 0 });
  const writers = [
    new ListWriter({ name: "two", port: cluster.clientPort(0), pauseMs: 20 }),
    new ListWriter({ name: "one", port: cluster.clientPort(1), pauseMs: 20, table: "single" }),
  ];
  onTestFinished(() => {
    for (const writer of writers) writer.close();
  });
  for (const writer of writers) writer.start();
  const advance = (): Promise<unknown> => Promise.all(writers.map((writer) => writer.advanced(200)));
  await advance();
  await expect.poll(engines).toEqual(["LevelDB", "LevelDB"]);
  for (const engine of ["RocksDB", "LevelDB"]) {
    expect(await cluster.apply(fileFor(engine))).toMatchObject({ code: 0 });
    await expect.poll(engines).toEqual([engine, engine]);
    await advance();
  }
  for (const writer of writers) {
    await writer.stop();
    expect(await writer.faults(cluster.clientPort(0))).toEqual([]);
  }
});
