/** Markdown that all generated reference pages share. */

export const GENERATED_NOTE = "Written by `make docs`; a test compares it with the program.";

/** Leaves out a column that is empty in every row. */
export function table(heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const isUsed = (_: string, column: number): boolean => rows.some((row) => row[column] !== "");
  const escaped = rows.map((row) => row.map((cell) => cell.replaceAll("|", "\\|")));
  const lines = [heads, heads.map(() => "---"), ...escaped].map((cells) => cells.filter(isUsed));
  return `${lines.map((cells) => `| ${cells.join(" | ")} |`).join("\n")}\n`;
}

/** Escapes `<name>` outside code spans, which a Markdown renderer would drop as an unknown HTML tag. */
export function prose(text: string): string {
  return text.replaceAll(/`[^`]*`|</g, (match) => (match === "<" ? "&lt;" : match));
}
