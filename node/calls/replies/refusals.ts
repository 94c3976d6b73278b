/** The error texts for commands that could not be routed, executed or confirmed, and the RESP encoding of an error. */

import { codeOf, messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { isStoreDamage } from "../../engine/store/store.ts";
import { ERRORS } from "../../resp/error-texts.ts";

/**
 * This error and the next four replace a reply that was withheld (reply-gate.ts),
 * when the confirmation that it waited for does not come.
 */
export const UNCONFIRMED_WRITE =
  "ERR outcome unknown: this node's lease expired while the command was executed; check the result before you retry";
export const UNREPLICATED_WRITE =
  "ERR outcome unknown: the command was executed, but fewer followers than minInSyncReplicas have acknowledged it";
export const STALE_READ = "TRYAGAIN this node's lease expired during the read";
export const UNCOMMITTED_WRITE =
  "ERR outcome unknown: the command was executed, but the slot's replicas have not confirmed it; check the result before you retry";
export const UNCOMMITTED_READ = "TRYAGAIN the slot's replicas have not confirmed the read";

export const RESTORING = "LOADING this table is being restored from a backup, and opens when the restore has ended";
export const FILLING =
  "LOADING this table is a standby that is being filled, and serves reads once every slot has its data";

export const NO_REPLICAS = ERRORS.noReplicas;

/** The RESP bytes of an error reply. */
export function errorReply(text: string): Buffer {
  return Buffer.from(`-${text.replaceAll(/[\r\n]/g, " ")}\r\n`);
}

/** A transaction that was refused as a whole: nothing of it was executed. */
export function execAbortText(reason: string): string {
  return `EXECABORT Transaction discarded because of: ${reason}`;
}

/**
 * Returns the error for a write that was sent to the leader but got no reply, for example because the link broke.
 * The write may or may not have been executed.
 */
export function outcomeUnknownText(detail: string): string {
  return `ERR outcome unknown: the command was sent to the slot's leader, and may have been executed: ${detail}`;
}

/** The error for a write whose reply was lost in a failover, and was too large for its receipt. */
export const REPLY_LOST =
  "ERR the command was executed, but its reply was lost, because the slot's leader or the link to it failed";

/** The slot has no leader, or its leader is recovering or fenced. */
export const NOT_SERVED = ERRORS.slotNotServed;

/** The error for a call whose deadline passed while this node had no link to the slot's leader. */
export const UNREACHABLE = ERRORS.clusterDown;

/**
 * The error for an unexecuted call that the node cannot retry. A later command of the same connection may already have run, so a
 * retry would reorder them.
 */
export const OVERTAKEN =
  "TRYAGAIN not executed: the slot's leader changed or was cut off while commands of this connection were in flight";

/** The error for a call that is refused because client buffers have filled the node's memory. */
export const NO_MEMORY = ERRORS.outOfMemory;

export function noTableText(table: string): string {
  return `ERR table '${table}' does not exist`;
}

/**
 * Returns the error text for an exception that a command has thrown.
 * The node keeps running, because the command's changes were only in an overlay.
 */
export function failureText(error: unknown, log: Logger): string {
  if (codeOf(error) === "CommandRefused") return messageOf(error);
  if (isStoreDamage(error)) return `ERR ${messageOf(error)}`;
  log.error({ error, isOfCommand: true }, "command failed");
  return `ERR internal error: ${messageOf(error)}`;
}

/** Returns the MOVED error that redirects a client to the slot's leader. */
export function movedText(redisSlot: number, host: string, port: number): string {
  return `MOVED ${redisSlot} ${host}:${port}`;
}
