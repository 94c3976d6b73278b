/** Lists the lines of surface.txt that only a running node can provide: CONFIG parameters and INFO fields. */

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { describeNode } from "../../../node/status/node-info.ts";
import { createWholeNode } from "../nodes/whole-node.ts";

/** Starts a standalone node, collects its lines for surface.txt, and then removes the node and its data. */
export async function runningNodeLines(): Promise<readonly string[]> {
  const dataDir = await mkdtemp(join(tmpdir(), "pika-surface-"));
  // Enable ordered keys, because INFO has additional fields on a node with an ordered index.
  const node = createWholeNode({ dataDir, standaloneSlots: "1", cacheBytes: "8Mi", orderedKeys: "true" });
  try {
    await node.start();
    const redis = new Redis({ host: "127.0.0.1", port: node.clientPort });
    try {
      await redis.set("key", "value");
      await redis.call("NO-SUCH-COMMAND").catch(() => {});
      const config = (await redis.config("GET", "*")) as string[];
      const info = await redis.info("everything");
      return [
        ...config.filter((_, i) => i % 2 === 0).map((name) => `config ${name}`),
        ...infoLines(info),
        ...followerLines(),
      ];
    } finally {
      redis.disconnect();
    }
  } finally {
    await node.stop();
    await rm(dataDir, { recursive: true, force: true });
  }
}

/** Converts an INFO reply to lines `info SECTION FIELD`. Each `part=value` in a field adds a line `info SECTION FIELD PART`. */
function infoLines(text: string): readonly string[] {
  let section = "";
  return text.split("\r\n").flatMap((line) => {
    if (line.startsWith("# ")) {
      section = line.slice(2).toLowerCase();
      return [`info ${section}`];
    }
    const colon = line.indexOf(":");
    return colon < 0 ? [] : fieldLines(section, line.slice(0, colon), line.slice(colon + 1));
  });
}

function fieldLines(section: string, name: string, value: string): readonly string[] {
  const field = `info ${section} ${name.replace(/^(cmdstat|errorstat)_.*/, "$1_NAME").replace(/^(db|slave)\d+$/, "$1N")}`;
  const parts = [...value.matchAll(/(?:^|,)([a-z_]+)=/g)].map(([, part]) => `${field} ${part}`);
  return [field, ...parts];
}

/** Returns the INFO fields about followers and consistent tables. They come from stubs, because a standalone node has neither. */
function followerLines(): readonly string[] {
  const follower = { node: "f", mode: "log", isInSync: true, appendedIndex: 1, lagEntries: 0 };
  const consensus = { statistics: () => ({ groupCount: 1 }) };
  const sources = {
    plane: { replicas: { all: () => [] } },
    peering: { followerLags: () => [follower], following: () => [], replication: { consensus } },
    topology: () => undefined,
  } as unknown as Parameters<typeof describeNode>[1];
  const lines = Object.entries(describeNode("replication", sources));
  return lines.flatMap(([name, value]) => fieldLines("replication", name, String(value)));
}
