/**
 * The `UserStore` of a cluster member. It relays ACL SETUSER and DELUSER to the managers.
 * Invariants:
 * - Each table has at most one change in flight. Its other changes wait in order.
 * - All retries of a change carry the same id.
 * - A change succeeds or fails within USER_CHANGE_TIMEOUT_MS.
 * - Clients never see the managers' addresses.
 */

import { randomHex } from "../base/auth/mac.ts";
import { type Clock, delay } from "../base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { type ChangeUsersReply, changeUsersReplySchema, type UserChange } from "../meta/api/users-api.ts";
import type { TableId } from "../meta/ids.ts";
import type { TableUser } from "../meta/tables/table-users.ts";
import { createUserStore, userRefusal } from "../meta/tables/user-changes.ts";
import { MAX_WAITING_CHANGES, USER_CHANGE_TIMEOUT_MS, type UserStore } from "../meta/tables/user-store.ts";
import type { ManagerAgent } from "./manager-agent.ts";

export interface RelayedUsersDeps {
  readonly agent: Pick<ManagerAgent, "ask" | "current" | "onChange" | "heartbeatNow">;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Queue {
  readonly changes: SerialQueue;
  length: number;
}

/** The timeout for sending a user change to a manager. It exceeds the 1 s for which the manager waits for other nodes to confirm. */
const CALL_TIMEOUT_MS = 2000;
const RETRY_MS = 100;
/** Refusals that are final. The manager's message is passed on to the client. */
const FINAL_CODES: readonly string[] = ["UserRefused", "NotFound", "NotSupported", "BadRequest"];
/** Refusals that are retried. The manager has changed nothing, and may accept the change in a moment. */
const DEFERRED_CODES: readonly string[] = ["TooManyChanges", "ManagerSettling"];
const SECONDS = USER_CHANGE_TIMEOUT_MS / 1000;

export class RelayedUsers implements Service {
  readonly store: UserStore = createUserStore((table, change) => this.#enqueue(table, change));
  readonly #deps: RelayedUsersDeps;
  readonly #queues = new Map<TableId, Queue>();
  readonly #stopping = new AbortController();
  #lists: readonly (readonly TableUser[])[] = [];
  #forget: (() => void) | undefined;

  constructor(deps: RelayedUsersDeps) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    this.#forget = this.#deps.agent.onChange(() => this.#confirmUsers());
    this.#confirmUsers();
  }

  async stop(): Promise<void> {
    this.#forget?.();
    this.#stopping.abort();
  }

  /**
   * Sends a heartbeat at once if any table's users have changed. That speeds up ACL SETUSER and DELUSER, because the manager
   * delays its reply until the nodes' heartbeats show the new topology epoch.
   */
  #confirmUsers(): void {
    const { agent } = this.#deps;
    const before = this.#lists;
    this.#lists = [...(agent.current()?.tables.values() ?? [])].flatMap(({ users }) => (users ? [users] : []));
    if (before.length !== this.#lists.length || before.some((users, i) => users !== this.#lists[i]))
      agent.heartbeatNow();
  }

  async #enqueue(name: string, change: UserChange): Promise<number> {
    const { agent, clock } = this.#deps;
    const table = agent
      .current()
      ?.tables.values()
      .find((one) => one.name === name)?.id;
    if (table === undefined) throw userRefusal("the table was deleted");
    const queue = this.#queues.get(table) ?? { changes: new SerialQueue(), length: 0 };
    if (queue.length >= MAX_WAITING_CHANGES) throw userRefusal("too many changes of users are waiting: try again");
    const untilMs = clock.monotonicMs() + USER_CHANGE_TIMEOUT_MS;
    const relayed = queue.changes.run(() => this.#relay(table, change, untilMs));
    queue.length++;
    this.#queues.set(table, queue);
    try {
      const { epoch, deletedCount } = await relayed;
      await this.#awaitEpoch(epoch, untilMs);
      return deletedCount;
    } finally {
      if (--queue.length === 0) this.#queues.delete(table);
    }
  }

  async #relay(table: TableId, change: UserChange, untilMs: number): Promise<ChangeUsersReply> {
    const { agent, clock, log } = this.#deps;
    const { signal } = this.#stopping;
    const id = randomHex(16);
    let refusal = "earlier changes of users took too long: try again";
    let unanswered: unknown;
    while (clock.monotonicMs() < untilMs && !signal.aborted) {
      const body = { id, table, knownEpoch: agent.current()?.epoch ?? 0, change };
      const timeoutMs = Math.min(CALL_TIMEOUT_MS, untilMs - clock.monotonicMs());
      try {
        return await agent.ask("POST", "/v1/users", { schema: changeUsersReplySchema, body, timeoutMs, signal });
      } catch (error) {
        const code = codeOf(error) ?? "";
        if (FINAL_CODES.includes(code)) throw userRefusal(refusalOf(error));
        if (DEFERRED_CODES.includes(code)) refusal = refusalOf(error);
        else unanswered = error;
      }
      const pauseMs = Math.max(0, Math.min(RETRY_MS, untilMs - clock.monotonicMs()));
      await delay(clock, pauseMs, signal).catch(() => undefined);
    }
    if (unanswered === undefined) throw userRefusal(refusal);
    log.warn({ table, reason: messageOf(unanswered) }, "no manager confirmed a change of users");
    throw userRefusal(
      `no manager confirmed the change within ${SECONDS} s, so its outcome is unknown: check with ACL GETUSER once the managers are back`,
    );
  }

  async #awaitEpoch(epoch: number, untilMs: number): Promise<void> {
    const { agent, clock } = this.#deps;
    const hasArrived = () => (agent.current()?.epoch ?? 0) >= epoch;
    if (hasArrived()) return;
    const arrival = new AbortController();
    const forget = agent.onChange(() => hasArrived() && arrival.abort());
    const signal = AbortSignal.any([arrival.signal, this.#stopping.signal]);
    await delay(clock, Math.max(0, untilMs - clock.monotonicMs()), signal).catch(() => undefined);
    forget();
    if (!hasArrived()) throw userRefusal(`the change is stored, but did not reach this node within ${SECONDS} s`);
  }
}

function refusalOf(error: unknown): string {
  return String((error instanceof OperatingError ? error.data.refusal : undefined) ?? messageOf(error));
}
