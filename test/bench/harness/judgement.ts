/** Compares measured values with their floor (the worst acceptable value) and their goal, and formats the verdicts. */

export interface Judged {
  readonly what: string;
  readonly value: number;
  /** The value, formatted for the report. */
  readonly text: string;
  /** The worst acceptable value. Absent if the metric has only a goal. */
  readonly floor?: number;
  readonly goal: number;
  /** Whether a lower value is better. */
  readonly isCost?: boolean;
}

/** Returns the report's verdict: whether the value reaches the goal, reaches only the floor, or falls short. */
export function verdictOf({ value, floor, goal, isCost = false }: Omit<Judged, "what" | "text">): string {
  const reaches = (limit: number) => (isCost ? value <= limit : value >= limit);
  if (reaches(goal)) return "goal";
  if (floor === undefined) return "not the goal";
  return reaches(floor) ? "floor" : "**below the floor**";
}

export function printJudgement(rows: readonly Judged[]): void {
  process.stdout.write(`${formatJudgement(rows)}\n\n`);
}

/** Formats a Markdown table with each row's measured value, floor, goal and verdict. */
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
