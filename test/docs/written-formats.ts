/** Lists the versions of the stored formats and the protocols that the program writes. Most are read from bytes that it encodes. */

import { mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { MANAGER_PROTOCOL_VERSION } from "../../node/base/auth/request-proof.ts";
import { THIS_RELEASE } from "../../node/base/transitions.ts";
import { encodeAssignment } from "../../node/meta/topology/assignment-codec.ts";
import { encodeRecord } from "../../operator/manager/store/records.ts";
import { createWholeNode } from "../support/nodes/whole-node.ts";

/** Returns lines such as `binlog 1`. */
export async function listWrittenFormats(): Promise<readonly string[]> {
  const { version } = JSON.parse(encodeRecord("epoch", { epoch: 1 }).toString()) as { version: number };
  return [
    `metadata ${version}`,
    `assignment ${encodeAssignment([])[0]}`,
    `peer-protocol ${THIS_RELEASE.peerProtocol}`,
    `manager-protocol ${MANAGER_PROTOCOL_VERSION}`,
    `feature-level ${THIS_RELEASE.featureLevel}`,
    ...(await listNodeFormats()),
  ];
}

async function listNodeFormats(): Promise<readonly string[]> {
  const dataDir = await mkdtemp(join(tmpdir(), "pika-formats-"));
  const node = createWholeNode({ dataDir, standaloneSlots: "1", cacheBytes: "8Mi" });
  try {
    await node.start();
    const redis = new Redis({ host: "127.0.0.1", port: node.clientPort });
    const dump = await redis
      .set("key", "value")
      .then(() => redis.dumpBuffer("key"))
      .finally(() => redis.disconnect());
    const identity = JSON.parse(await readFile(join(dataDir, "identity.json"), "utf8")) as { formatVersion: number };
    const [segment = ""] = await readdir(join(dataDir, "binlog"));
    const header = await readFile(join(dataDir, "binlog", segment));
    return [
      `dump-rdb ${dump.readUInt16LE(dump.length - 10)}`,
      `data-directory ${identity.formatVersion}`,
      `binlog ${header.readUInt32BE(8)}`,
    ];
  } finally {
    await node.stop();
    await rm(dataDir, { recursive: true, force: true });
  }
}
