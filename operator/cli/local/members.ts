/**
 * The nodes that a local cluster had when it was stopped, by the newest topology that one of them keeps. `pika up` starts all
 * of them, also where the manifests want fewer: they are needed until their data have moved. That topology also has the cluster's id.
 */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { decodeJson } from "../../../node/base/decode.ts";
import { parseClusterId } from "../../../node/meta/ids.ts";

const topologyFile = z.object({
  clusterId: z.string().optional(),
  epoch: z.int(),
  nodes: z.array(z.object({ name: z.string(), state: z.string() })),
});

/** How many nodes from the first on are to run so that each member does; 0 where none ever ran here. @param path of the state directory. */
export function countLocalMembers(path: string): number {
  const members = readNewest(path).nodes.filter(({ state }) => state !== "retired");
  return Math.max(0, ...members.map(({ name }) => Number(/-nodes-(\d+)$/.exec(name)?.[1] ?? -1) + 1));
}

/** The id of the cluster whose nodes ran here; undefined if none did. */
export function findLocalClusterId(path: string): string | undefined {
  return parseClusterId(readNewest(path).clusterId ?? "");
}

function readNewest(path: string): z.infer<typeof topologyFile> {
  const files = (existsSync(path) ? readdirSync(path) : [])
    .filter((name) => /^node-\d+$/.test(name))
    .map((name) => join(path, name, "topology.json"))
    .filter(existsSync);
  let newest: z.infer<typeof topologyFile> = { epoch: 0, nodes: [] };
  for (const file of files) {
    const decoded = decodeJson(topologyFile, readFileSync(file, "utf8"));
    // A node refuses a damaged one by itself; others have it, too.
    if (decoded.ok && decoded.value.epoch > newest.epoch) newest = decoded.value;
  }
  return newest;
}
