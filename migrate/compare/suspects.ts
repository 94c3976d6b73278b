/**
 * The keys that were not equal at the first try. Either side may take writes, and one may lag behind the other, so these keys
 * are compared again after pauses. A key is reported as different only if its difference has stopped changing.
 */

import type { KeyFinding } from "./findings.ts";
import type { KeyVerdict } from "./key-comparer.ts";
import { identityOf } from "./sides.ts";

type Unequal = Exclude<KeyVerdict, { readonly kind: "equal" | "absent" }>;

interface Suspect {
  readonly key: Buffer;
  verdict: Unequal;
  /** How many comparisons in a row have given this verdict. */
  sameCount: number;
}

interface SuspectsDeps {
  /** Returns a verdict for each key. */
  readonly compare: (keys: readonly Buffer[]) => Promise<readonly KeyVerdict[]>;
  readonly pause: (pauseMs: number) => Promise<void>;
  readonly onEqual: () => void;
  readonly onFinding: (finding: KeyFinding) => void;
}

/** The pause before each repeated comparison, as a fraction of `settleMs`. */
const PAUSE_SHARES = [0.03, 0.12, 0.3, 0.55];
const SETTLED_COUNT = 3;
const MAX_KEYS = 20_000;
const MAX_KEY_BYTES = 16 * 1024 * 1024;
/** The measured gap between a key's two TTLs varies a little between comparisons. Up to this much, it counts as unchanged. */
const EXPIRY_JITTER_MS = 500;

export class Suspects {
  readonly #settleMs: number;
  readonly #deps: SuspectsDeps;
  readonly #byName = new Map<string, Suspect>();
  #keyBytes = 0;

  constructor(settleMs: number, deps: SuspectsDeps) {
    this.#settleMs = settleMs;
    this.#deps = deps;
  }

  /** When this is true, the caller must call `settle` before it adds many more keys. */
  get isFull(): boolean {
    return this.#byName.size >= MAX_KEYS || this.#keyBytes >= MAX_KEY_BYTES;
  }

  get count(): number {
    return this.#byName.size;
  }

  add(key: Buffer, verdict: Unequal): void {
    // Copy the key. It is a view into a whole reply, and would keep that reply in memory.
    this.#byName.set(identityOf(key), { key: Buffer.from(key), verdict, sameCount: 1 });
    this.#keyBytes += key.length;
  }

  /**
   * Compares the differing keys again several times, with growing pauses.
   * Then reports those that still differ, and clears the list.
   */
  async settle(): Promise<void> {
    const { compare, pause, onEqual, onFinding } = this.#deps;
    for (const share of PAUSE_SHARES) {
      if (this.#byName.size === 0) break;
      await pause(share * this.#settleMs);
      const open = [...this.#byName];
      const verdicts = await compare(open.map(([, { key }]) => key));
      for (const [index, [name, suspect]] of open.entries()) {
        const verdict = verdicts[index] as KeyVerdict;
        if (verdict.kind === "equal") onEqual();
        if (verdict.kind === "equal" || verdict.kind === "absent") this.#byName.delete(name);
        else {
          suspect.sameCount = isSame(suspect.verdict, verdict) ? suspect.sameCount + 1 : 1;
          suspect.verdict = verdict;
        }
      }
    }
    for (const suspect of this.#byName.values()) onFinding(toFinding(suspect));
    this.#byName.clear();
    this.#keyBytes = 0;
  }
}

function isSame(before: Unequal, now: Unequal): boolean {
  if (before.kind !== "different" || now.kind !== "different") return before.kind === now.kind;
  const driftMs = Math.abs((before.expiryGapMs ?? 0) - (now.expiryGapMs ?? 0));
  return before.fingerprint === now.fingerprint && driftMs <= EXPIRY_JITTER_MS;
}

function toFinding({ key, verdict, sameCount }: Suspect): KeyFinding {
  const { text } = verdict;
  if (verdict.kind === "unreadable") return { status: "unreadable", key, text };
  if (verdict.kind === "changing") return { status: "unsettled", key, text };
  const { aspect, element } = verdict;
  if (sameCount < SETTLED_COUNT)
    return { status: "unsettled", key, aspect, element, text: `it keeps changing; at the last try, ${text}` };
  return { status: aspect === "missing" || aspect === "extra" ? aspect : "different", key, aspect, element, text };
}
