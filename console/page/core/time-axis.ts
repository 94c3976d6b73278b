/**
 * Chooses the labels of a time axis. They fall on round times in the browser's time zone,
 * and are as dense as fits without overlap.
 */

import { formatClock, formatDate } from "./format.ts";

/** The width of a digit in the widest common font, at the axes' font size of 11 px. */
export const CHARACTER_PIXELS = 7;
const GAP_PIXELS = 12;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const STEPS_MS = [
  ...[15, 30].map((seconds) => seconds * 1000),
  ...[1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((minutes) => minutes * MINUTE_MS),
  ...[1, 2, 7, 14, 28, 91, 364].map((days) => days * DAY_MS),
];

export interface TimeAxis {
  readonly fromMs: number;
  readonly untilMs: number;
  readonly widthPixels: number;
  /** The room to leave free at the right end. */
  readonly endPixels?: number;
}

export interface TimeLabel {
  readonly atMs: number;
  readonly text: string;
  /** The position of the label's centre, from 0 at `fromMs` to 1 at `untilMs`. */
  readonly position: number;
}

/** Returns the labels of a time axis. A label that would stick out at either end is left out. */
export function listTimeLabels({ fromMs, untilMs, widthPixels, endPixels = 0 }: TimeAxis): TimeLabel[] {
  const spanMs = untilMs - fromMs;
  if (!(spanMs > 0)) return [];
  const offsetMs = new Date(untilMs).getTimezoneOffset() * MINUTE_MS;
  for (const stepMs of STEPS_MS) {
    const stepPixels = (stepMs / spanMs) * widthPixels;
    if (stepPixels < GAP_PIXELS) continue;
    const labels: TimeLabel[] = [];
    for (let atMs = Math.ceil((fromMs - offsetMs) / stepMs) * stepMs + offsetMs; atMs <= untilMs; atMs += stepMs)
      labels.push({ atMs, text: formatTick(atMs, stepMs, spanMs), position: (atMs - fromMs) / spanMs });
    const labelPixels = CHARACTER_PIXELS * Math.max(0, ...labels.map(({ text }) => text.length));
    if (stepPixels < labelPixels + GAP_PIXELS) continue;
    const [first, last] = [labelPixels / 2, widthPixels - endPixels - labelPixels / 2];
    return labels.filter(({ position }) => first <= position * widthPixels && position * widthPixels <= last);
  }
  return [];
}

function formatTick(atMs: number, stepMs: number, spanMs: number): string {
  if (stepMs >= DAY_MS) return formatDate(atMs);
  const clock = stepMs < MINUTE_MS ? formatClock(atMs) : formatClock(atMs).slice(0, "00:00".length);
  return spanMs > DAY_MS ? `${formatDate(atMs)}, ${clock}` : clock;
}
