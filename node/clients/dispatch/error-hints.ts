/**
 * Logs hints that explain errors such as CROSSSLOT (docs/develop/errors.md).
 * The reply cannot give the explanation, because its text must match Redis's exactly.
 * Each hint is logged at most once a minute for each table. Keys and passwords are never logged.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { TableView } from "../../calls/tables.ts";
import { ERRORS, NO_PERMISSION } from "../../resp/error-texts.ts";

const INTERVAL_MS = 60_000;
/**
 * The most (hint, table) pairs that are remembered for rate-limiting the log.
 * Beyond that, the least recently logged pair is forgotten.
 */
const MAX_TRACKED = 1024;
/** How many bytes at the start of an error reply are compared with the prefixes in HINTS. */
const COMPARED_BYTES = 96;

type Table = Pick<TableView, "name" | "exists" | "wantsTogether"> & Partial<Pick<TableView, "limits" | "ranges">>;

interface Recipient {
  readonly address: string;
  readonly session: { readonly access: { readonly table: Table; readonly user?: object | undefined } };
}

const crossSlotHint = ({ wantsTogether, ranges }: Table) => {
  if (wantsTogether)
    return "keys of several slots were refused: the table's slots are not on the same nodes yet, see 'pika status'";
  return ranges === undefined
    ? "keys of several slots were refused: give the keys one {hash tag}, or set 'leaders: Together' for the table"
    : "keys of several ranges were refused: hash tags have no effect here, so give the keys a prefix of one range, or set 'leaders: Together' for the table";
};

const outOfMemoryHint = ({ limits }: Table) =>
  limits?.maxBytes !== undefined && limits.usedBytes > 0.9 * limits.maxBytes
    ? "a command was refused: the table has reached quota.maxBytes; delete keys, or raise the quota"
    : "a command was refused: client buffers fill this node's memory, see maxmemory-clients";

/**
 * Pairs of an error prefix and a function that returns its hint.
 * The function returns undefined if the error needs no explanation.
 */
const HINTS: readonly (readonly [string, (table: Table) => string | undefined])[] = [
  [ERRORS.crossSlot, crossSlotHint],
  [ERRORS.nonLocalKey, crossSlotHint],
  [ERRORS.slotNotServed, () => "a command was refused: its slot has no leader that serves, see 'pika status'"],
  [ERRORS.clusterDown, () => "a command was refused: this node cannot reach the slot's leader"],
  [ERRORS.outOfMemory, outOfMemoryHint],
  [NO_PERMISSION, () => "a command was refused: it needs AUTH admin <password>"],
  [
    ERRORS.noAuth,
    ({ exists }) => (exists ? undefined : "a command was refused: the table does not exist, log in to another one"),
  ],
  [
    ERRORS.noPasswordSet,
    () => "AUTH was refused: the table 'default' has no password, and other tables need AUTH <table> <password>",
  ],
];

export class ErrorHints {
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #logged = new Map<string, { readonly atMs: number; suppressed: number }>();

  constructor(clock: Clock, log: Logger) {
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Logs the hint for an error, if it has one and it was not logged recently.
   * @param reply The error reply, encoded as RESP.
   */
  note(reply: Buffer, client: Recipient, command: string): void {
    const { table, user } = client.session.access;
    const text = reply.toString("latin1", 1, COMPARED_BYTES);
    // A denial by a user's ACL rules needs no hint, because it appears in ACL LOG.
    if (user !== undefined && text.startsWith(NO_PERMISSION)) return;
    const hint = HINTS.find(([start]) => text.startsWith(start.slice(0, COMPARED_BYTES - 1)))?.[1](table);
    if (hint === undefined) return;
    const key = `${table.name} ${hint}`;
    const last = this.#logged.get(key);
    const atMs = this.#clock.monotonicMs();
    if (last !== undefined && atMs - last.atMs < INTERVAL_MS) {
      last.suppressed++;
      return;
    }
    this.#logged.delete(key);
    this.#logged.set(key, { atMs, suppressed: 0 });
    const [oldest] = this.#logged.keys();
    if (this.#logged.size > MAX_TRACKED && oldest !== undefined) this.#logged.delete(oldest);
    const fields = { table: table.name, address: client.address, command };
    this.#log.info({ ...fields, reply: text.slice(0, text.indexOf(" ")), suppressed: last?.suppressed ?? 0 }, hint);
  }
}
