/**
 * Membership and maintenance calls for a managed etcd. Each member's health is checked at its own client URLs.
 * No connection is kept open between calls.
 */

import type { Etcd3, IMember } from "etcd3";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { connectEtcd, type EtcdTarget, toStoreError } from "./etcd-client.ts";
import type { EtcdCredentials } from "./etcd-credentials.ts";
import type { StoreMember, StoreMembers } from "./store-members.ts";

/** The timeout of compaction and defragmentation, which may copy several gigabytes. */
const UPKEEP_TIMEOUT_MS = 60_000;
const COMPACTED = /revision has been compacted/i;

export class EtcdMembers implements StoreMembers {
  readonly #target: Omit<EtcdTarget, "credentials">;
  readonly #clock: Clock;
  #credentials: EtcdCredentials;

  constructor(target: EtcdTarget, clock: Clock) {
    this.#target = target;
    this.#credentials = target.credentials;
    this.#clock = clock;
  }

  /** Uses these credentials for all later calls. */
  useCredentials(credentials: EtcdCredentials): void {
    this.#credentials = credentials;
  }

  async list(): Promise<readonly StoreMember[]> {
    const { members } = await this.#call((client) => client.cluster.memberList({ linearizable: true }));
    return members.map(toMember);
  }

  async isHealthy({ clientUrls }: StoreMember): Promise<boolean> {
    if (clientUrls.length === 0) return false;
    try {
      const { leader } = await this.#ask(clientUrls, (client) => client.maintenance.status());
      return leader !== "0";
    } catch {
      return false;
    }
  }

  async remove(id: string): Promise<void> {
    await this.#call((client) => client.cluster.memberRemove({ ID: id }), /member not found/i);
  }

  async add(peerUrl: string): Promise<void> {
    await this.#call((client) => client.cluster.memberAdd({ peerURLs: [peerUrl] }), /peer ?urls already exists/i);
  }

  async isFull(): Promise<boolean> {
    return (await this.#fullMembers()).length > 0;
  }

  async makeRoom(): Promise<number> {
    const { members, revision } = await this.#call(async (client) => {
      // Get the latest revision, to compact up to it. `status` returns the revision of the member that answers, which may be
      // behind. The linearizable read makes that member catch up first.
      const { members } = await client.cluster.memberList({ linearizable: true });
      return { members, revision: (await client.maintenance.status()).header.revision };
    });
    const compact = (client: Etcd3) => client.kv.compact({ revision, physical: true }, this.#slowly());
    await this.#call(compact, COMPACTED);
    const sizes: number[] = [];
    // Defragment one member at a time, because a member serves no requests while it defragments.
    for (const { clientUrls } of members.map(toMember)) {
      if (clientUrls.length === 0) continue;
      try {
        const use = this.#ask(clientUrls, async (client) => {
          // Defragmenting frees only the space that this member has already compacted.
          // So send the compaction request again, to this member. The call returns once the member has finished compacting.
          await compact(client).catch((error: unknown) => {
            if (!COMPACTED.test(messageOf(error))) throw error;
          });
          await client.maintenance.defragment(this.#slowly());
          return await client.maintenance.status();
        });
        sizes.push(Number((await use).dbSizeInUse));
      } catch {
        // Skip an unreachable member. It is defragmented the next time that space is reclaimed.
      }
    }
    for (const memberID of await this.#fullMembers()) {
      await this.#call((client) => client.maintenance.alarm({ action: "Deactivate", memberID, alarm: "Nospace" }));
    }
    return Math.max(0, ...sizes);
  }

  async #fullMembers(): Promise<string[]> {
    const { alarms } = await this.#call((client) => client.maintenance.alarm({ action: "Get" }));
    return alarms.filter(({ alarm }) => alarm === "Nospace").map(({ memberID }) => memberID);
  }

  #slowly(): { readonly deadline: number } {
    return { deadline: this.#clock.wallMs() + UPKEEP_TIMEOUT_MS };
  }

  /**
   * Tries the endpoints in order, which is safe because all calls are idempotent.
   * @param done matches an error that means the change was already made, and that therefore counts as success.
   */
  async #call<T>(run: (client: Etcd3) => Promise<T>, done?: RegExp): Promise<T> {
    const { endpoints } = this.#target;
    let failure: unknown;
    for (const endpoint of endpoints) {
      try {
        return await this.#ask([endpoint], run);
      } catch (error) {
        if (done?.test(messageOf(error))) return undefined as T;
        failure = error;
      }
    }
    throw toStoreError(failure, endpoints);
  }

  /** Runs a call over a new connection and closes it. These calls are too rare to keep one open. */
  async #ask<T>(endpoints: readonly string[], run: (client: Etcd3) => Promise<T>): Promise<T> {
    const client = connectEtcd({ ...this.#target, endpoints, credentials: this.#credentials }, this.#clock);
    try {
      return await run(client);
    } finally {
      client.close();
    }
  }
}

function toMember({ ID, name, peerURLs, clientURLs }: IMember): StoreMember {
  return { id: ID, name, peerUrls: peerURLs, clientUrls: clientURLs };
}
