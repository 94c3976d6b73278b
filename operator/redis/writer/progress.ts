/** The progress, rate and remaining time of an import, an export or a restore. Also formats numbers and keys for output. */

import { type Clock, every } from "../../../node/base/clock.ts";
import { pluralize } from "../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { Printer } from "../patience.ts";

export interface ProgressSample {
  /** The label that starts the status line, such as `copying`. A new phase resets the rates. */
  readonly phase: string;
  /** What `done` and `total` count. */
  readonly unit: "keys" | "bytes";
  readonly done: number;
  /** The value that `done` will reach, or 0 if that is unknown. */
  readonly total: number;
  /** The number of bytes copied so far. Used only if `unit` is "keys". */
  readonly bytes?: number;
  readonly details?: readonly string[];
}

interface Measurement extends ProgressSample {
  /** The current rates. Undefined for the first sample after `phase` changes. */
  readonly perSecond: { readonly done: number; readonly bytes: number } | undefined;
  readonly secondsLeft: number | undefined;
}

const TICK_MS = 1000;
/** Rates are averages over this much time. */
const WINDOW_MS = 30_000;
const SHOWN_KEY_BYTES = 100;

export class Progress {
  readonly #clock: Clock;
  readonly #read: () => ProgressSample;
  #samples: (ProgressSample & { readonly atMs: number })[] = [];

  constructor(clock: Clock, read: () => ProgressSample) {
    this.#clock = clock;
    this.#read = read;
  }

  /** Discards the earlier samples, so that rates are measured from now on. */
  restart(): void {
    this.#samples = [];
    this.measure();
  }

  /** Updates the status line every second, until the returned function is called. */
  show(output: Printer): () => void {
    this.restart();
    const ticker = every(this.#clock, TICK_MS, () => output.status(this.describe()));
    return () => {
      ticker.cancel();
      output.status("");
    };
  }

  measure(): Measurement {
    const now = { ...this.#read(), atMs: this.#clock.monotonicMs() };
    const lastAtMs = this.#samples.at(-1)?.atMs ?? now.atMs;
    const samples = this.#samples.filter(
      ({ phase, done, atMs }) => phase === now.phase && done <= now.done && lastAtMs - atMs < WINDOW_MS,
    );
    const [first = now] = samples;
    this.#samples = [...samples, now];
    const seconds = (now.atMs - first.atMs) / 1000;
    if (seconds <= 0) return { ...now, perSecond: undefined, secondsLeft: undefined };
    const done = (now.done - first.done) / seconds;
    const bytes = now.unit === "bytes" ? done : ((now.bytes ?? 0) - (first.bytes ?? 0)) / seconds;
    const secondsLeft = done > 0 && now.done < now.total ? (now.total - now.done) / done : undefined;
    return { ...now, perSecond: { done, bytes }, secondsLeft };
  }

  /** Takes a measurement, and returns it as a status line. */
  describe(): string {
    const { phase, unit, done, total, details = [], perSecond, secondsLeft } = this.measure();
    const percent = `(${total === 0 ? 100 : Math.floor((100 * done) / total)} %)`;
    const keys = done < total ? `${formatNumber(done)} of ${formatNumber(total)} keys ${percent}` : formatKeys(done);
    const parts = [unit === "keys" ? keys : `${formatBytes(done)} of ${formatBytes(total)} ${percent}`, ...details];
    if (perSecond && unit === "keys") parts.push(`${formatNumber(perSecond.done)} keys/s`);
    if (unit === "bytes" || (perSecond && perSecond.bytes > 0))
      parts.push(`${formatBytes(Math.round(perSecond?.bytes ?? 0))}/s`);
    if (secondsLeft !== undefined) parts.push(`${formatSeconds(secondsLeft)} left`);
    return `${phase}: ${parts.join(", ")}`;
  }
}

/** Formats a count like `1 key` or `1,234 keys`. */
export function formatKeys(count: number): string {
  return `${formatNumber(count)} ${pluralize(count, "key")}`;
}

/** Formats a number like `1,234,567`. */
export function formatNumber(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

function formatSeconds(exact: number): string {
  const seconds = Math.ceil(exact);
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 120 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** Quotes and escapes a key in redis-cli's syntax. A long key is truncated. */
export function quote(key: Buffer): string {
  const toHex = (char: string) => `\\x${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const text = key.toString("latin1", 0, SHOWN_KEY_BYTES).replaceAll(/[^ -~]|["\\]/g, toHex);
  return `"${text}"${key.length > SHOWN_KEY_BYTES ? "…" : ""}`;
}
