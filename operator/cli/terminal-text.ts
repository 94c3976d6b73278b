/** Makes other people's text safe to print on a terminal. */

/** Control characters, and the marks that reverse the direction of text. */
const UNSAFE = /[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;
const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Writes each control character as an escape such as `\x1b`. The result is one line. */
export function escapeControls(text: string): string {
  return text.replaceAll(UNSAFE, (mark) => {
    const code = mark.charCodeAt(0);
    return NAMED[mark] ?? (code > 0xff ? `\\u${code.toString(16)}` : `\\x${code.toString(16).padStart(2, "0")}`);
  });
}
