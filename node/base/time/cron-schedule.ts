/**
 * Cron expressions in UTC, with the meaning that a Kubernetes CronJob gives them. Croner computes the times, but it refuses
 * or misreads some of a CronJob's forms, so each field in a CronJob's syntax is first expanded into a list of numbers.
 * Any other field, such as `L` or `1#2`, is left to Croner.
 */

import { Cron } from "croner";
import { messageOf, OperatingError } from "../errors.ts";

/** The first time after `timeMs` that the schedule names; infinity if there is none. */
export type Schedule = (timeMs: number) => number;

interface Field {
  readonly name: string;
  readonly min: number;
  readonly max: number;
  /** Names that may be used in place of numbers, such as `jan`. The first name stands for `min`. */
  readonly words?: readonly string[];
}

const FIELDS: readonly Field[] = [
  { name: "minute", min: 0, max: 59 },
  { name: "hour", min: 0, max: 23 },
  { name: "day of the month", min: 1, max: 31 },
  { name: "month", min: 1, max: 12, words: "jan feb mar apr may jun jul aug sep oct nov dec".split(" ") },
  { name: "day of the week", min: 0, max: 6, words: "sun mon tue wed thu fri sat".split(" ") },
];

/** Forms that a CronJob's parser accepts but we refuse. Each pattern is also valid in CEL. */
export const UNSUPPORTED_SCHEDULES = [
  {
    pattern: /^ *@every/,
    problem: 'may not use @every, which names no times of day: write them, such as "0 */6 * * *" for every six hours',
  },
  { pattern: /TZ=/, problem: "may not name a time zone: write the times in UTC" },
] as const;

function readValue(text: string, { min, words = [] }: Field): number {
  const at = words.indexOf(text.toLowerCase());
  if (at >= 0) return min + at;
  return /^\d+$/.test(text) ? Number(text) : Number.NaN;
}

/**
 * Expands one comma-separated item of a cron field. For example, `1-5/2` gives 1, 3 and 5.
 * Returns undefined if a Kubernetes CronJob would reject the item.
 */
function expandItem(item: string, field: Field): number[] | undefined {
  const [, from = "", to, step] = /^([*?]|\w+)(?:-(\w+))?(?:\/(\d+))?$/.exec(item) ?? [];
  const isAll = from === "*" || from === "?";
  const first = isAll ? field.min : readValue(from, field);
  let last = step === undefined ? first : field.max;
  if (isAll) last = field.max;
  else if (to !== undefined) last = readValue(to, field);
  const stride = Number(step ?? 1);
  if (step !== undefined && (stride === 0 || first < field.min || first > field.max)) {
    throw new Error(`the ${field.name} ${item} must start at ${field.min} to ${field.max}, with a step of at least 1`);
  }
  if (!(field.min <= first && first <= last && last <= field.max)) return undefined;
  return Array.from({ length: Math.floor((last - first) / stride) + 1 }, (_, count) => first + count * stride);
}

function expandField(text: string, field: Field): string {
  const items = text.split(",").filter((item) => item !== "");
  const values = items.map((item) => expandItem(item, field));
  if (items.length === 0 || values.includes(undefined)) return text;
  // Keep `*` instead of listing all values, because cron treats them differently.
  // If neither day field is `*`, a date needs to match only one of the two.
  if (items.some((item) => /^[*?](-\w+)?(\/0*1)?$/.test(item))) return "*";
  return [...new Set(values.flat())].join(",");
}

function expand(expression: string): string {
  const texts = expression.trim().split(/\s+/);
  if (texts.length !== FIELDS.length) return expression.trim();
  return FIELDS.map((field, at) => expandField(texts[at] ?? "", field)).join(" ");
}

function compile(pattern: string): Schedule {
  const cron = new Cron(pattern, { utcOffset: 0 });
  const schedule = (timeMs: number) => cron.nextRun(new Date(timeMs))?.getTime() ?? Number.POSITIVE_INFINITY;
  schedule(0);
  return schedule;
}

/**
 * Parses a cron expression, whose times are in UTC.
 * @throws OperatingError `BadSchedule`. The message, such as "is not a valid cron expression: …",
 * is meant to follow the schedule's name.
 */
export function parseSchedule(expression: string): Schedule {
  const unsupported = UNSUPPORTED_SCHEDULES.find(({ pattern }) => pattern.test(expression));
  if (unsupported) throw new OperatingError("BadSchedule", unsupported.problem);
  try {
    return compile(expand(expression));
  } catch (cause) {
    const reason = messageOf(cause).replace(/^CronPattern: /, "");
    throw new OperatingError("BadSchedule", `is not a valid cron expression: ${reason}`, { cause });
  }
}
