/** The line that says how far a pass is, how fast it goes and how long it will take, and how output shows numbers and keys. */

import { formatBytes } from "../../node/base/format-bytes.ts";

export interface ProgressSample {
  readonly atMs: number;
  readonly pass: keyof typeof PASS_NAMES;
  readonly keys: number;
  readonly bytes: number;
}

/** Rates are those of this much time before now. */
const WINDOW_MS = 30_000;
const SHOWN_KEY_BYTES = 100;
const PASS_NAMES = { copy: "copying", check: "checking", export: "exporting" } as const;

export class Progress {
  readonly #totalKeys: number;
  #samples: ProgressSample[];

  /** @param totalKeys 0 where the source cannot tell. */
  constructor(totalKeys: number, first: ProgressSample) {
    this.#totalKeys = totalKeys;
    this.#samples = [first];
  }

  describe(now: ProgressSample): string {
    const isOfThisRun = ({ pass, keys }: ProgressSample) => pass === now.pass && keys <= now.keys;
    const lastAtMs = this.#samples.at(-1)?.atMs ?? now.atMs;
    const samples = this.#samples.filter((sample) => isOfThisRun(sample) && lastAtMs - sample.atMs < WINDOW_MS);
    const [first = now] = samples;
    this.#samples = [...samples, now];
    const seconds = (now.atMs - first.atMs) / 1000;
    const total = this.#totalKeys;
    const share =
      now.keys < total ? ` of ${formatNumber(total)} keys (${Math.floor((100 * now.keys) / total)} %)` : " keys";
    const parts = [`${PASS_NAMES[now.pass]}: ${formatNumber(now.keys)}${share}`];
    if (seconds > 0) {
      const rate = (now.keys - first.keys) / seconds;
      parts.push(`${formatNumber(rate)} keys/s`);
      if (now.bytes > first.bytes) parts.push(`${formatBytes((now.bytes - first.bytes) / seconds)}/s`);
      if (rate > 0 && now.keys < total) parts.push(`${formatSeconds((total - now.keys) / rate)} left`);
    }
    return parts.join(", ");
  }
}

/** `1 key`, `1,234 keys`. */
export function formatKeys(count: number): string {
  return `${formatNumber(count)} key${count === 1 ? "" : "s"}`;
}

/** `1,234,567`. */
export function formatNumber(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

export function formatSeconds(exact: number): string {
  const seconds = Math.ceil(exact);
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 120 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** As redis-cli shows a key and takes it back. */
export function quote(key: Buffer): string {
  const toHex = (char: string) => `\\x${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const text = key.toString("latin1", 0, SHOWN_KEY_BYTES).replaceAll(/[^ -~]|["\\]/g, toHex);
  return `"${text}"${key.length > SHOWN_KEY_BYTES ? "…" : ""}`;
}
