import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { readOptions } from "../../../node/base/options.ts";
import { DataDirectory } from "../../../node/engine/data-directory.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { askToBeReplaced } from "../../../node/program/replace-data.ts";
import {
  Playground,
  putClusterRequest,
  putTableRequest,
  SECRET,
  waitForLeader,
} from "../../support/managers/managers.ts";
import { waitFor } from "../../support/wait-for.ts";

const play = new Playground();
afterEach(() => play.stop());

/** A clock whose timers fire but whose time stays at 0, so code that retries until a deadline would never stop. */
class StillClock extends SystemClock {
  override monotonicMs(): number {
    return 0;
  }
}

test("a node with the last copy of a slot stops waiting for its replacement as soon as the manager refuses it again", async () => {
  const { manager } = await play.manager(await play.embedded());
  await waitForLeader([manager]);
  const client = play.client([manager]);
  await client.putCluster(putClusterRequest(1));
  await client.putTable("t", putTableRequest({ slots: 2, replicas: 1 }));
  const node = await play.node([manager.url], { name: "a" });
  await waitFor(async () => (await client.status()).isReady);
  await node.agent.stop();
  const dataDir = join(node.directory, "data");
  const { clusterId } = await client.status();
  DataDirectory.open({ path: dataDir, cluster: clusterId, node: node.nodeId }).release();
  const secretFile = join(node.directory, "secret");
  await writeFile(secretFile, SECRET);
  const values = { managers: manager.url, dataDir, secretFile };
  const options = readOptions(nodeOptions, [{ describe: (option) => option, values }]);
  const asking = { clock: new StillClock(), logger: silentLogger, signal: new AbortController().signal, damage: "EIO" };
  expect(await askToBeReplaced(options, { ...asking, wasRefused: true })).toContain(
    "in sync nowhere else (t: 2 slots)",
  );
});
