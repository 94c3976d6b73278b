/** Lists the keys of the source page by page, one master after another, from a position that a journal can keep. */

import { OperatingError } from "../../../node/base/errors.ts";
import type { Position } from "./journal.ts";
import { WORK_KEY_PREFIX } from "./piece-writer.ts";
import { itemsOf, type Server, stringsOf } from "./server.ts";
import { findMasters, type Master, type ServerFacts } from "./survey.ts";

export type ScanPosition = Pick<Position, "doneMasters" | "master" | "cursor">;

export interface KeyPage {
  /** Each once. */
  readonly keys: readonly Buffer[];
  readonly next: ScanPosition;
}

const PAGE_KEYS = 1000;
/** Room for a page of the longest keys that a node takes. */
const PAGE_BYTES = 128 * 1024 * 1024;

export class KeyPages {
  readonly #source: Server;
  readonly #facts: ServerFacts;
  #masters: readonly Master[] = [];
  #interruptionCount = -1;

  constructor(source: Server, facts: ServerFacts) {
    this.#source = source;
    this.#facts = facts;
  }

  /** Undefined behind the last page. A master that has restarted or was replaced is listed from its beginning. */
  async read(position: ScanPosition): Promise<KeyPage | undefined> {
    const source = this.#source;
    const { doneMasters } = position;
    const findOpen = () => this.#masters.filter(({ identity }) => !doneMasters.includes(identity));
    // A cluster may have got another master meanwhile, so the end is believed only of a fresh list.
    if (this.#interruptionCount !== source.interruptionCount || findOpen().length === 0) {
      this.#masters = await findMasters(source, this.#facts);
      this.#interruptionCount = source.interruptionCount;
    }
    const open = findOpen();
    const master = open.find(({ identity }) => identity === position.master) ?? open[0];
    if (master === undefined) return undefined;
    const from = master.identity === position.master ? position.cursor : "0";
    const [next, names] = itemsOf(await source.callAt(master.node, ["SCAN", from, "COUNT", PAGE_KEYS], PAGE_BYTES));
    if (this.#interruptionCount !== source.interruptionCount) {
      throw new OperatingError("Interrupted", "the connection to the source was broken");
    }
    const byName = new Map(stringsOf(names).map((key) => [key.toString("latin1"), key]));
    const keys = [...byName].filter(([name]) => !name.startsWith(WORK_KEY_PREFIX)).map(([, key]) => key);
    const cursor = String(next);
    const done = cursor === "0" ? [...doneMasters, master.identity] : doneMasters;
    return { keys, next: { doneMasters: done, master: master.identity, cursor } };
  }
}
