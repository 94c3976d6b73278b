/** Creates a manager's `LeaderSession` directly, so that a test needs no election. */

import { silentLogger } from "../../../node/base/log.ts";
import { LeaderSession, type SessionDeps, type SessionOptions } from "../../../operator/manager/leader-session.ts";
import { MetadataKeys } from "../../../operator/manager/store/keys.ts";
import type { MetadataStore } from "../../../operator/manager/store/metadata-store.ts";

export const KEYS = new MetadataKeys("/p");
export const HEARTBEAT_MS = 500;
const URL = "http://127.0.0.1:9230";

/** Takes over the leader key in `store`, and returns a session for it. The caller must still call `load` on the session. */
export async function createLoneSession(
  store: MetadataStore,
  deps: Pick<SessionDeps, "clock" | "managerLevels" | "probeLiveness"> & Partial<SessionDeps>,
  options: Partial<SessionOptions> = {},
): Promise<LeaderSession> {
  await store.commit({ compares: [], writes: [{ kind: "delete", key: KEYS.leader }] });
  await store.commit({ compares: [], writes: [{ kind: "put", key: KEYS.leader, value: Buffer.from("x") }] });
  const token = (await store.get(KEYS.leader))?.createdRevision ?? 0;
  const self = { token, selfId: "a".repeat(32), selfUrl: URL, secretIds: () => [] };
  return new LeaderSession(
    { ...self, heartbeatMs: HEARTBEAT_MS, aliveMs: 2000, ...options },
    {
      store,
      keys: KEYS,
      logger: silentLogger,
      randomHex: (sizeBytes) => "0".repeat(2 * sizeBytes),
      election: { managers: [], highestEpoch: 0 },
      isLeading: () => true,
      managerUrls: () => [URL],
      onFailed: (reason) => {
        throw new Error(reason);
      },
      ...deps,
    },
  );
}
