/** Counts what a comparison finds, and keeps a limited number of findings for the output. */

import { isUtf8 } from "node:buffer";
import { formatNumber, quote } from "../../operator/redis/writer/progress.ts";
import { type CutName, cutName, type Difference, identityOf } from "./sides.ts";

const STATUSES = ["missing", "extra", "different", "unsettled", "unreadable"] as const;

type KeyStatus = (typeof STATUSES)[number];

export type KeyCounts = Record<"equal" | KeyStatus, number>;

export interface KeyFinding {
  readonly status: KeyStatus;
  readonly key: Buffer;
  readonly aspect?: Difference["aspect"] | undefined;
  readonly element?: CutName | undefined;
  readonly text: string;
}

/**
 * A finding that is not about one key. The status `skipped` marks a database or namespace that was not compared, although the
 * user did not explicitly exclude it.
 */
export interface OtherFinding {
  readonly status: KeyStatus | "skipped";
  readonly subject: "function" | "database" | "namespace" | "scan";
  readonly text: string;
}

const MAX_OTHER_FINDINGS = 100;
/** How many reported keys are remembered, to avoid a second report if SCAN lists a key twice. Further keys may be counted twice. */
const MAX_REMEMBERED_KEYS = 100_000;

export class Findings {
  /** The findings to show, in the format of `-o json`. */
  readonly listed: object[] = [];
  omittedCount = 0;
  readonly #keyLimit: number;
  readonly #print: (line: string) => void;
  readonly #remembered = new Set<string>();
  #keyCount = 0;
  #otherCount = 0;

  constructor(keyLimit: number, print: (line: string) => void) {
    this.#keyLimit = keyLimit;
    this.#print = print;
  }

  get isEmpty(): boolean {
    return this.#keyCount + this.#otherCount === 0;
  }

  /** Records a finding, or returns false if the key has one already. @param database the database number in the source. */
  addKey({ status, key, aspect, element, text }: KeyFinding, database: number): boolean {
    const name = `${database} ${identityOf(key)}`;
    if (this.#remembered.has(name)) return false;
    if (this.#remembered.size < MAX_REMEMBERED_KEYS) this.#remembered.add(name);
    if (this.#keyCount++ >= this.#keyLimit) this.omittedCount++;
    else {
      this.listed.push({
        status,
        subject: "key",
        database,
        key: toJson(cutName(key)),
        aspect,
        element: element && toJson(element),
        text,
      });
      this.#print(`${status}: ${quote(key)}${database === 0 ? "" : ` in database ${database}`}: ${text}`);
    }
    return true;
  }

  add(finding: OtherFinding): void {
    if (this.#otherCount++ >= MAX_OTHER_FINDINGS) this.omittedCount++;
    else {
      this.listed.push(finding);
      this.#print(`${finding.status}: ${finding.text}`);
    }
  }
}

export function createCounts(): KeyCounts {
  return { equal: 0, missing: 0, extra: 0, different: 0, unsettled: 0, unreadable: 0 };
}

/** Returns a text such as `1,200 equal, 3 missing`. */
export function formatCounts(counts: KeyCounts): string {
  const shown = ["equal" as const, ...STATUSES.filter((status) => counts[status] > 0)];
  return shown.map((status) => `${formatNumber(counts[status])} ${status}`).join(", ");
}

/**
 * Converts a name for the JSON output. Valid UTF-8 becomes a string, and binary data becomes `{ base64 }`.
 * A truncated name always becomes `{ base64, sizeBytes }`, with the size of the full name.
 */
function toJson({ head, sizeBytes }: CutName): string | object {
  if (sizeBytes > head.length) return { base64: head.toString("base64"), sizeBytes };
  return isUtf8(head) ? head.toString() : { base64: head.toString("base64") };
}
