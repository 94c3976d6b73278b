/**
 * The command line's output: lines, aligned tables, and one status line that is overwritten in place.
 * If the output is not a terminal, each change of the status is printed as a new line.
 * All control characters except line feeds and tabs are escaped.
 */

import { escapeControls, escapeOutput } from "../../node/base/text/escape-controls.ts";

export interface Terminal {
  readonly isTty: boolean;
  readonly columns: number;
  write(text: string): void;
}

export class Output {
  readonly #terminal: Terminal;
  #status = "";
  #lastLine = "";

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  get isTty(): boolean {
    return this.#terminal.isTty;
  }

  line(text = ""): void {
    this.#clearStatus();
    this.#terminal.write(`${escapeOutput(text)}\n`);
    this.#drawStatus();
  }

  /** Prints untrusted text as one line. Its line breaks are escaped too. */
  plainLine(text: string): void {
    this.line(escapeControls(text));
  }

  /** Replaces the status line. If the output is not a terminal, prints the text as a normal line whenever it changes. */
  status(raw: string): void {
    const text = escapeOutput(raw);
    if (!this.#terminal.isTty) {
      if (text !== "" && text !== this.#lastLine) this.#terminal.write(`${text}\n`);
      this.#lastLine = text;
      return;
    }
    this.#clearStatus();
    this.#status = text.slice(0, Math.max(0, this.#terminal.columns - 1));
    this.#drawStatus();
  }

  /** Prints a table with aligned columns, two spaces apart. Control characters are escaped. */
  table(headings: readonly string[], cells: readonly (readonly string[])[]): void {
    const rows = cells.map((row) => row.map(escapeControls));
    const widths = headings.map((heading, column) =>
      Math.max(heading.length, ...rows.map((row) => row[column]?.length ?? 0)),
    );
    for (const row of [headings, ...rows]) {
      const padded = row.map((cell, column) => cell.padEnd(widths[column] ?? 0));
      this.line(padded.join("  ").trimEnd());
    }
  }

  #clearStatus(): void {
    if (this.#status !== "") this.#terminal.write("\r\x1b[K");
  }

  #drawStatus(): void {
    if (this.#status !== "") this.#terminal.write(this.#status);
  }
}
