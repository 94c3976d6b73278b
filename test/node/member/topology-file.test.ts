import { readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { readTopologyFile, writeTopologyFile } from "../../../node/member/topology-file.ts";
import type { ClusterId } from "../../../node/meta/ids.ts";
import { encodeTopology } from "../../../node/meta/topology/codec.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { canMount, SmallDisk } from "../../support/limits/small-disk.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { CLUSTER, topologyArbitrary } from "../../support/topology-arbitrary.ts";

const topology = (await fc.sample(topologyArbitrary(), { numRuns: 1, seed: 4 }))[0] as Topology;
let directory = "";
beforeEach(() => {
  directory = makeFolder();
});

describe("the topology file", () => {
  test("returns the topology that was written last", async () => {
    expect(await readTopologyFile(directory, CLUSTER)).toBeUndefined();
    await writeTopologyFile(directory, topology);
    await writeTopologyFile(directory, { ...topology, epoch: 2000 });
    expect(await readTopologyFile(directory, CLUSTER)).toEqual({ ...topology, epoch: 2000 });
    expect(await readdir(directory)).toEqual(["topology.json", "topology.json.new"]);
  });

  test.skipIf(!canMount())("can be replaced by a larger topology on a completely full disk", async () => {
    const disk = new SmallDisk(directory, 1);
    try {
      // Start with the file in the format that release 0.3.0 writes.
      await writeFile(join(directory, "topology.json"), JSON.stringify(encodeTopology(topology)));
      await writeTopologyFile(directory, topology);
      for (const count of [1, 16, 2, 12]) {
        disk.fillTo(0);
        const managers = Array.from({ length: count }, (_, i) => `http://${"m".repeat(240)}-${i}:9230`);
        await writeTopologyFile(directory, { ...topology, epoch: 2000 + count, managers });
        expect(await readTopologyFile(directory, CLUSTER)).toEqual({ ...topology, epoch: 2000 + count, managers });
        expect(disk.availableBytes).toBe(0);
      }
    } finally {
      disk.remove();
    }
  });

  test("is rejected with BadTopologyFile if it is from another cluster, truncated or of an unknown version", async () => {
    await writeTopologyFile(directory, topology);
    const other = readTopologyFile(directory, "d".repeat(32) as ClusterId);
    await expect(other).rejects.toMatchObject({
      code: "BadTopologyFile",
      message: expect.stringContaining("remove it"),
    });
    for (const text of ["", '{"schema":"topology","version":1', '{"schema":"topology","version":2}']) {
      await writeFile(join(directory, "topology.json"), text);
      await expect(readTopologyFile(directory, CLUSTER)).rejects.toMatchObject({ code: "BadTopologyFile" });
    }
  });
});
