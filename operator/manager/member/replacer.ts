/**
 * Replaces etcd members that have lost their volumes, by running the steps that member/core/replacement.ts plans.
 * Only one replacement runs at a time.
 *
 * A replacement is recorded in the metadata before any member is removed or added. That write checks the fencing token.
 * So a manager that no longer leads cannot start a replacement. At worst, it repeats a step that is already done.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import type { ReplaceMemberReply } from "../../../node/meta/api/members-api.ts";
import { type ApiReply, answer, fault } from "../api/api-reply.ts";
import type { MetadataKeys } from "../store/keys.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { decodeRecord, encodeRecord } from "../store/records.ts";
import type { StoreMember, StoreMembers } from "../store/store-members.ts";
import { type JoiningMember, nextMemberStep } from "./core/replacement.ts";

export interface MemberReplacerDeps {
  readonly store: MetadataStore;
  readonly keys: MetadataKeys;
  /** Access to etcd's membership. Undefined for the embedded store and for an external etcd. */
  readonly members: StoreMembers | undefined;
  readonly logger: Logger;
  /** The leader's fencing token. */
  readonly token: number;
}

/**
 * The limit on the steps of one etcd member replacement. A replacement normally takes five: four changes and a final check.
 * It needs more only if another manager is replacing the same member.
 */
const MAX_STEPS = 8;

export class MemberReplacer {
  readonly #deps: MemberReplacerDeps;
  readonly #queue = new SerialQueue();

  constructor(deps: MemberReplacerDeps) {
    this.#deps = deps;
  }

  /**
   * Replaces the etcd member that has lost its volume, and returns the API reply.
   * @throws OperatingError `StoreUnavailable`, `NotLeader`
   */
  replace(joiner: JoiningMember): Promise<ApiReply> {
    const { members } = this.#deps;
    if (members === undefined) {
      const text = "this manager is not allowed to replace members of the metadata store";
      return Promise.resolve(fault("NotSupported", text));
    }
    return this.#queue.run(() => this.#replace(joiner, members));
  }

  async #replace(joiner: JoiningMember, members: StoreMembers): Promise<ApiReply> {
    const { store, keys, logger } = this.#deps;
    const key = keys.member(joiner.name);
    for (let count = 0; count < MAX_STEPS; count++) {
      const entry = await store.get(key);
      const listed = await members.list();
      const step = nextMemberStep({
        joiner,
        members: await Promise.all(listed.map(async (one) => ({ ...one, isHealthy: await members.isHealthy(one) }))),
        record: entry && decodeRecord("member", entry),
      });
      if (step.kind !== "start")
        logger.info({ member: joiner.name, step }, "a member of the metadata store lost its volume");
      switch (step.kind) {
        case "refuse":
          return fault("MemberRefused", step.why);
        case "wait":
          return fault("MemberPending", step.why);
        case "start":
          return answer(replyOf(step.memberId, joiner, listed));
        case "record":
          await this.#commit(key, encodeRecord("member", step.record));
          break;
        case "remove":
          await members.remove(step.id);
          break;
        case "add":
          await members.add(step.peerUrl);
      }
    }
    return fault("MemberPending", `${joiner.name} is already being replaced by another caller; try again`);
  }

  async #commit(key: string, value: Buffer): Promise<void> {
    const { store, keys, token } = this.#deps;
    const { isCommitted } = await store.commit({
      compares: [{ key: keys.leader, createdRevision: token }],
      writes: [{ kind: "put", key, value }],
    });
    if (!isCommitted) throw new OperatingError("NotLeader", "another manager leads now");
  }
}

/**
 * Builds the reply's member list. A member that has not started has no name in etcd yet,
 * so the first label of its host name is used.
 */
function replyOf(memberId: string, joiner: JoiningMember, members: readonly StoreMember[]): ReplaceMemberReply {
  return {
    memberId,
    members: members.map(({ id, name, peerUrls }) => ({
      name: id === memberId ? joiner.name : name || hostLabelOf(peerUrls[0] ?? ""),
      peerUrls: [...peerUrls],
    })),
  };
}

function hostLabelOf(url: string): string {
  return URL.canParse(url) ? (new URL(url).hostname.split(".")[0] ?? "") : url;
}
