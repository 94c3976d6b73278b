/**
 * Validates a source's entries while they are staged. A replay stops the node if it cannot execute an entry, so such an entry
 * must never reach the log.
 */

import { Argv } from "../../base/argv.ts";
import type { Pace } from "../../base/time/pace.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  isWellFormedEntry,
  KIND_COMMANDS,
  KIND_RAFT_STATE,
  readCommand,
  readHeaderOf,
  viewOf,
} from "../../binlog/entry.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import type { SourcePosition } from "../../meta/tables/standby.ts";
import type { ShardNodeDeps } from "../shard-node.ts";
import { refusal } from "./refusal.ts";
import { EntryStream, type SourceEntry } from "./source-entries.ts";

const UPGRADE = "upgrade the standby's cluster to the source's release, and raise its feature level";
/** An error shows this much of a command's name. */
const SHOWN_NAME_LENGTH = 64;

type PartCheckDeps = Pick<ShardNodeDeps, "resolve" | "level">;

export class PartCheck {
  /** The position of the last entry that has passed the checks. */
  position: SourcePosition;
  /** The number of the next piece. */
  nextNumber = 0;
  readonly #slot: number;
  readonly #deps: PartCheckDeps;
  readonly #stream = new EntryStream();
  readonly #scratch = { header: new EntryHeader(), argv: new Argv() };

  constructor({ slot, after }: { readonly slot: number; readonly after: SourcePosition }, deps: PartCheckDeps) {
    this.position = after;
    this.#slot = slot;
    this.#deps = deps;
  }

  /**
   * Takes the stream's next bytes, and validates each entry that they complete. Entries after `lastIndex` are ignored.
   * @throws OperatingError BadEntries or EntryTooNew
   */
  async take(bytes: Buffer, lastIndex: number, pace: Pace): Promise<void> {
    this.nextNumber++;
    if (this.position.index >= lastIndex) return;
    let stepCount = 0;
    for (const entry of this.#stream.take(bytes)) {
      this.#checkEntry(entry);
      const { header } = this.#scratch;
      const body = { buf: entry.buf, view: viewOf(entry.buf) };
      for (let left = header.kind === KIND_COMMANDS ? header.count : 0, at = ENTRY_HEADER_BYTES; left > 0; left--) {
        at = readCommand(body, { at, end: entry.sizeBytes }, this.#scratch.argv);
        this.#checkCommand();
        if (pace.isDue(stepCount++)) await pace.nextSlice();
      }
      this.position = { term: entry.term, index: entry.index, crc: entry.crc };
      if (entry.index === lastIndex) return;
      if (pace.isDue(stepCount++)) await pace.nextSlice();
    }
  }

  #checkEntry({ buf, sizeBytes }: SourceEntry): void {
    const { header } = this.#scratch;
    const { position } = this;
    readHeaderOf(buf, header);
    if (header.slot !== this.#slot) throw this.#refuse("BadEntries", `belongs to slot ${header.slot}`);
    if (header.index !== position.index + 1 || header.previousCrc !== position.crc) {
      throw this.#refuse("BadEntries", `does not follow entry ${position.index} with the CRC ${position.crc}`);
    }
    // Check the level before the format, because an entry of a later level may look malformed to this release.
    const level = this.#deps.level();
    if (header.level > level) {
      throw this.#refuse("EntryTooNew", `has feature level ${header.level}, and this cluster has ${level}: ${UPGRADE}`);
    }
    const hasSafeNumbers = Number.isSafeInteger(header.term) && Number.isSafeInteger(header.nowMs);
    if (
      !hasSafeNumbers ||
      header.kind === KIND_RAFT_STATE ||
      !isWellFormedEntry(buf.subarray(0, sizeBytes), this.#scratch)
    ) {
      throw this.#refuse("BadEntries", "is malformed");
    }
  }

  #checkCommand(): void {
    const { argv } = this.#scratch;
    const command = this.#deps.resolve(argv);
    if (typeof command === "string" || command.scope !== "data") {
      const name = JSON.stringify(argv.view(0).toString("latin1", 0, SHOWN_NAME_LENGTH));
      throw this.#refuse("EntryTooNew", `has the command ${name}, which this node cannot execute: ${UPGRADE}`);
    }
    const lastDatabase = command.keys.kind === "none" ? INTERNAL_DATABASE - 1 : INTERNAL_DATABASE;
    if (!command.isWrite || command.program !== undefined || argv.database > lastDatabase) {
      throw this.#refuse("BadEntries", `has '${command.name}' in database ${argv.database}, which no node logs`);
    }
  }

  #refuse(code: "BadEntries" | "EntryTooNew", problem: string): Error {
    return refusal(code, `the source's entry ${this.#scratch.header.index} for slot ${this.#slot} ${problem}`);
  }
}
