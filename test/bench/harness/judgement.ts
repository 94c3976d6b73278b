/** Measured values beside the floor and the goal that are set for them. */

export interface Judged {
  readonly what: string;
  readonly value: number;
  /** How the value is written. */
  readonly text: string;
  /** Absent: there is a goal alone. */
  readonly floor?: number;
  readonly goal: number;
  /** Whether less is better. */
  readonly isCost?: boolean;
}

/** `met` is about the floor; the goal is said where it is reached too. */
export function verdictOf({ value, floor, goal, isCost = false }: Omit<Judged, "what" | "text">): string {
  const reaches = (limit: number) => (isCost ? value <= limit : value >= limit);
  if (reaches(goal)) return "goal";
  if (floor === undefined) return "not the goal";
  return reaches(floor) ? "floor" : "**below the floor**";
}

export function printJudgement(rows: readonly Judged[]): void {
  process.stdout.write(`${formatJudgement(rows)}\n\n`);
}

/** A table with one row each: measured, floor, goal, verdict. */
export function formatJudgement(rows: readonly Judged[]): string {
  const sign = (row: Judged) => (row.isCost ? "≤" : "≥");
  return [
    "| what | measured | floor | goal | reaches |",
    "|---|---|---|---|---|",
    ...rows.map((row) => {
      const floor = row.floor === undefined ? "none" : `${sign(row)} ${row.floor}`;
      const cells = [row.what, row.text, floor, `${sign(row)} ${row.goal}`, verdictOf(row)];
      return `| ${cells.join(" | ")} |`;
    }),
  ].join("\n");
}
