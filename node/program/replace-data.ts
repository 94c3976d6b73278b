/**
 * A member with damaged data asks the managers to retire its id, as `pika retire --force` does.
 * Its replicas are then rebuilt on other nodes, or on this one once it has rejoined.
 * The managers refuse if that would remove the last copy of a slot. The node then keeps serving the data that it can read.
 * Stop the node before asking, because the managers wait until it has been silent for a few seconds.
 */

import { SecretFile } from "../base/auth/cluster-secret.ts";
import { ProvenCaller, readRefusal, readReply } from "../base/auth/proven-caller.ts";
import { type Clock, delay } from "../base/clock.ts";
import { codeOf, messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { InnerTls } from "../base/tls/inner-tls.ts";
import { identityOf } from "../engine/data-directory.ts";
import { type ManagerCall, ManagerLink } from "../member/manager-link.ts";
import { statusReplySchema } from "../meta/api/manager-api.ts";
import type { NodeOptions } from "../options/node-options.ts";

/**
 * How long the node retries its request to be retired.
 * The managers need a few seconds to see the node as down, and a few more to hear from its followers.
 */
const ASK_FOR_MS = 45_000;
const ASK_EVERY_MS = 1000;
const CALL_TIMEOUT_MS = 5000;
/** The maximum length of the description of the damage that is sent to the managers. */
const MAX_TEXT = 1000;

/** The error codes of a damaged database or log, which a fresh copy from another replica would fix. */
const DATA_FAULTS: readonly unknown[] = [
  ...["StoreCorrupt", "StoreUnreadable", "DataDirectoryDamaged"],
  ...["BinlogCorrupt", "BinlogMissing", "BinlogBehindDatabase"],
];

/** Whether the node failed because of its data, rather than its options, its environment or another node. */
export function isDataFault(reason: unknown): boolean {
  return DATA_FAULTS.includes(codeOf(reason)) || codeOf(reason) === "EIO";
}

export interface ReplaceDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly damage: string;
}

/** Returns undefined once the managers have retired the node, or otherwise the reason why they have not. */
export async function askToBeReplaced(options: NodeOptions, deps: ReplaceDeps): Promise<string | undefined> {
  const identity = identityOf(options.dataDir);
  if (options.managers.length === 0) return "it does not belong to a cluster, so there is no other copy";
  if (identity?.cluster === undefined) return "its data directory has no node or cluster id";
  const { clock, signal } = deps;
  const damage = deps.damage.slice(0, MAX_TEXT);
  const untilMs = clock.monotonicMs() + ASK_FOR_MS;
  const tls = options.innerTlsDir === "" ? undefined : new InnerTls(options.innerTlsDir, deps);
  await tls?.start();
  const secret = new SecretFile(options.secretFile, deps);
  const link = new ManagerLink(options, new ProvenCaller({ secret, caller: identity.node }, clock, tls), clock);
  const call = { cluster: identity.cluster, timeoutMs: CALL_TIMEOUT_MS, signal, damage };
  try {
    for (;;) {
      const refusal = await retireOnce(link, identity.node, call).catch(messageOf);
      if (refusal === undefined || signal.aborted || clock.monotonicMs() >= untilMs) return refusal;
      await delay(clock, ASK_EVERY_MS, signal).catch(() => undefined);
    }
  } finally {
    link.close();
    await tls?.stop();
  }
}

async function retireOnce(
  link: ManagerLink,
  node: string,
  { damage, ...call }: Pick<ManagerCall, "cluster" | "timeoutMs" | "signal"> & { readonly damage: string },
): Promise<string | undefined> {
  const status = readReply(await link.call({ ...call, method: "GET", path: "/v1/status" }), statusReplySchema);
  link.learn(status.managers, status.leader.url);
  const body = { expectedEpoch: status.epoch, isForced: true, damage };
  const refusal = readRefusal(await link.call({ ...call, method: "POST", path: `/v1/nodes/${node}/retire`, body }));
  return refusal && `${refusal.code}: ${refusal.message}`;
}
