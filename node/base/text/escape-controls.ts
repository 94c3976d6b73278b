/** Makes untrusted text safe to print on a terminal, or to put into a log or a Kubernetes condition. */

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
 * Escapes the control characters in formatted output as `\u001b` and the like, but keeps line feeds and tabs.
 * These escapes are valid JSON, so it can be applied after `JSON.stringify`, which leaves some control characters unescaped.
 */
export function escapeOutput(text: string): string {
  return text.replaceAll(UNSAFE, (mark) =>
    mark === "\n" || mark === "\t" ? mark : `\\u${mark.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
