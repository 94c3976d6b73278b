/** Scans a server's keys page by page, one master after another. The scan's position can be saved in the state file, and resumed. */

import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { scanKvrocks } from "../../operator/redis/kvrocks.ts";
import { itemsOf, type Server, stringsOf } from "../../operator/redis/server.ts";
import { findMasters, type Master, type ServerFacts } from "../../operator/redis/survey.ts";
import type { ValueType } from "../../operator/redis/writer/values.ts";
import { isWorkKey } from "../../operator/redis/writer/work-keys.ts";
import { type SalvagedPage, scanAroundDamage } from "./damaged-scan.ts";
import { type Position, START_OF_PASS } from "./journal.ts";
import { PikaKeys, typesToList } from "./pika-keys.ts";
import type { ScanPace } from "./scan-pace.ts";

export type ScanPosition = Pick<Position, "doneMasters" | "master" | "cursor">;

export interface KeyPage {
  /** The page's keys, without duplicates. */
  readonly keys: readonly Buffer[];
  readonly next: ScanPosition;
  /** A message for the user, set if the scan had to skip damaged data of a table. Keys in that part are not listed. */
  readonly gap?: string | undefined;
}

interface PageLimits {
  readonly pace?: ScanPace;
  /** The approximate maximum number of keys in a page. */
  readonly pageKeys?: number;
}

/**
 * A part of the source that is scanned with its own cursor. That is usually one master.
 * For the original Pika, it is one value type.
 */
interface Listing extends Master {
  readonly type?: ValueType;
}

const PAGE_KEYS = 1000;
/** The size limit of a SCAN reply. It fits a page of the longest keys that a node accepts. */
const PAGE_BYTES = 128 * 1024 * 1024;

export class KeyPages {
  readonly #source: Server;
  readonly #facts: ServerFacts;
  readonly #pikaKeys: PikaKeys;
  readonly #maxPageKeys: number;
  readonly #pace: ScanPace | undefined;
  #masters: readonly Listing[] = [];
  #interruptionCount = -1;

  constructor(source: Server, facts: ServerFacts, { pace, pageKeys = PAGE_KEYS }: PageLimits = {}) {
    this.#maxPageKeys = pageKeys;
    this.#pace = pace;
    this.#source = source;
    this.#facts = facts;
    this.#pikaKeys = new PikaKeys(source, facts, { keyCount: this.#pageKeys, sizeBytes: PAGE_BYTES });
  }

  /** Returns the next page, or undefined after the last page. If a master has restarted or was replaced, its scan starts over. */
  async read(position: ScanPosition): Promise<KeyPage | undefined> {
    const source = this.#source;
    const { doneMasters } = position;
    await this.#pace?.waitForPage();
    const findOpen = () => this.#masters.filter(({ identity }) => !doneMasters.includes(identity));
    // Refresh the list of masters after an interruption, and before ending the scan. The cluster may have gained a master.
    if (this.#interruptionCount !== source.interruptionCount || findOpen().length === 0) {
      this.#masters = await this.#findListings();
      this.#interruptionCount = source.interruptionCount;
    }
    const open = findOpen();
    const master = open.find(({ identity }) => identity === position.master) ?? open[0];
    if (master === undefined) return undefined;
    const from = master.identity === position.master ? position.cursor : "0";
    const { names, cursor, gap } = await this.#readNames(master, from);
    this.#pace?.notePage(names.length);
    if (this.#interruptionCount !== source.interruptionCount) {
      throw new OperatingError("Interrupted", "the connection to the source was broken");
    }
    const byName = new Map(names.map((key) => [key.toString("latin1"), key]));
    const keys = [...byName].filter(([name]) => !isWorkKey(name)).map(([, key]) => key);
    const done = cursor === "0" ? [...doneMasters, master.identity] : doneMasters;
    return { keys, gap, next: { doneMasters: done, master: master.identity, cursor } };
  }

  get #pageKeys(): number {
    return Math.min(this.#pace?.pageKeys ?? this.#maxPageKeys, this.#maxPageKeys);
  }

  async #findListings(): Promise<readonly Listing[]> {
    const masters = await findMasters(this.#source, this.#facts);
    const types = typesToList(this.#facts);
    if (types.length === 0) return masters;
    return masters.flatMap(({ node, identity }) => types.map((type) => ({ node, identity: identity + type, type })));
  }

  async #readNames({ node, type }: Listing, cursor: string): Promise<SalvagedPage> {
    if (type !== undefined) return await this.#pikaKeys.read(type, cursor);
    const pageKeys = this.#pageKeys;
    const scan = async (from: Buffer | string, count = pageKeys) => {
      const [next, names] = itemsOf(await this.#source.callAt(node, ["SCAN", from, "COUNT", count], PAGE_BYTES));
      return { names: stringsOf(names), cursor: next as Buffer };
    };
    if (this.#facts.product === "Kvrocks") return await scanKvrocks(cursor, this.#facts, scan);
    const scanFrom = async (from: string | number, count: number) => {
      const page = await scan(String(from), count);
      return { names: page.names, cursor: String(page.cursor) };
    };
    return await scanFrom(cursor, pageKeys).catch((refusal: unknown) => {
      if (this.#facts.product !== "Pika cluster" || codeOf(refusal) !== "Refused") throw refusal;
      return scanAroundDamage(scanFrom, { cursor: Number(cursor), count: pageKeys, refusal });
    });
  }
}

/** Returns the first keys of a scan, or none if the database is empty. This also works on servers whose key counts are unreliable. */
export async function readFirstKeys(
  read: (position: ScanPosition) => Promise<KeyPage | undefined>,
): Promise<readonly Buffer[]> {
  for (let position: ScanPosition = START_OF_PASS; ;) {
    const page = await read(position);
    if (page === undefined || page.keys.length > 0) return page?.keys ?? [];
    position = page.next;
  }
}
