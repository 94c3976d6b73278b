/** Makes other people's text safe to print on a terminal, or to put into a log or a condition. */

/** Control characters, Unicode's line breaks, and the marks that reverse the direction of text. */
const UNSAFE = /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu;
const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Writes each control character as an escape such as `\x1b`. The result is one line, and a second call leaves it as it is. */
export function escapeControls(text: string): string {
  return text.replaceAll(UNSAFE, (mark) => {
    const code = mark.charCodeAt(0);
    return NAMED[mark] ?? (code > 0xff ? `\\u${code.toString(16)}` : `\\x${code.toString(16).padStart(2, "0")}`);
  });
}

/**
 * For finished output: line feeds and tabs stay, and other control characters become escapes such as `\u001b`. JSON keeps its
 * value, so this also covers the characters that `JSON.stringify` leaves as they are.
 */
export function escapeOutput(text: string): string {
  return text.replaceAll(UNSAFE, (mark) =>
    mark === "\n" || mark === "\t" ? mark : `\\u${mark.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
