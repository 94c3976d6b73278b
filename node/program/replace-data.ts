/**
 * A member whose data are damaged asks its managers to retire its id, as `pika retire --force` does: then what it holds is put
 * on other nodes, or back on this one once it has rejoined. Managers refuse where that would take the last copy of
 * a slot away: then the data stay in use, as far as they can be read.
 * The node must not run: managers wait until they have not heard from it for some seconds.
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

/** A node counts as gone after some seconds, and followers are heard of again within some more. */
const ASK_FOR_MS = 45_000;
const ASK_EVERY_MS = 1000;
const CALL_TIMEOUT_MS = 5000;
/** The limit for the reason that is reported to the managers. */
const MAX_TEXT = 1000;

/** What a damaged database or log is refused with, where another copy would help. */
const DATA_FAULTS: readonly unknown[] = [
  ...["StoreCorrupt", "StoreUnreadable", "DataDirectoryDamaged"],
  ...["BinlogCorrupt", "BinlogMissing", "BinlogBehindDatabase"],
];

/** Whether a node ended because of its data, and not of its options, its place or another node. */
export function isDataFault(reason: unknown): boolean {
  return DATA_FAULTS.includes(codeOf(reason)) || codeOf(reason) === "EIO";
}

/** What managers say where nobody else has all that the node has. */
const LAST_COPY = "HoldsReplicas";

interface Refusal {
  /** Absent if no manager has answered. */
  readonly code?: string;
  readonly text: string;
}

export interface ReplaceDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly damage: string;
  /**
   * Whether they have refused before: then others had their time to be heard, and clients have waited for it. A node that ends
   * again and again at what it cannot read would serve them hardly at all.
   */
  readonly wasRefused: boolean;
}

/** Answers undefined once the managers have retired the node, or why they have not. */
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
      const refusal = await retireOnce(link, identity.node, call).catch(
        (error: unknown): Refusal => ({ text: messageOf(error) }),
      );
      if (refusal === undefined || signal.aborted || clock.monotonicMs() >= untilMs) return refusal?.text;
      if (deps.wasRefused && refusal.code === LAST_COPY) return refusal.text;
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
): Promise<Refusal | undefined> {
  const status = readReply(await link.call({ ...call, method: "GET", path: "/v1/status" }), statusReplySchema);
  link.learn(status.managers, status.leader.url);
  const body = { expectedEpoch: status.epoch, isForced: true, damage };
  const refusal = readRefusal(await link.call({ ...call, method: "POST", path: `/v1/nodes/${node}/retire`, body }));
  return refusal && { code: refusal.code, text: `${refusal.code}: ${refusal.message}` };
}
