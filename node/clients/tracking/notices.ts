/**
 * Buffers CLIENT TRACKING events ("notices"), such as "these keys changed", while commands run. It delivers them in a microtask
 * afterwards, when the commands' replies are queued but not yet sent.
 * Consecutive notices of the same kind from the same client are merged.
 */

import type { TrackingKind } from "../../wire/bus/tracking.ts";

/** Once a notice's key names reach this size, a new notice is started. */
const NOTICE_BYTES = 64 * 1024;

export interface Notice<By> {
  readonly kind: TrackingKind;
  /** Identifies the client whose command caused the notice. */
  readonly by: By;
  readonly names: string[];
  sizeBytes: number;
}

export class Notices<To, By> {
  readonly #notify: (to: To, notice: Notice<By>) => void;
  #waiting = new Map<To, Notice<By>[]>();

  constructor(notify: (to: To, notice: Notice<By>) => void) {
    this.#notify = notify;
  }

  add(to: To, { kind, by }: Pick<Notice<By>, "kind" | "by">, name?: string): void {
    if (this.#waiting.size === 0) queueMicrotask(this.#notifyAll);
    const notices = this.#waiting.get(to) ?? [];
    let last = notices.at(-1);
    if (last?.kind !== kind || last.by !== by || last.sizeBytes >= NOTICE_BYTES) {
      last = { kind, by, names: [], sizeBytes: 0 };
      notices.push(last);
      this.#waiting.set(to, notices);
    }
    if (name === undefined) return;
    last.names.push(name);
    last.sizeBytes += name.length + 1;
  }

  readonly #notifyAll = (): void => {
    const waiting = this.#waiting;
    this.#waiting = new Map();
    for (const [to, notices] of waiting) for (const notice of notices) this.#notify(to, notice);
  };
}
