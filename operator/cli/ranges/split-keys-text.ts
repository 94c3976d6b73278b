/**
 * Formats split keys so that the user can paste them into a manifest.
 * Split keys are derived from a table's keys, which can contain anything, so invisible characters are escaped. Pure.
 */

/** Control characters, text direction marks, and characters that are invisible or look like a space. */
const INVISIBLE = /(?![ \n])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;

/** Formats split keys as a fragment of a PikaTable. Each key is quoted, so YAML 1.1 and 1.2 both read it as a string. */
export function formatSplitKeys(splitKeys: readonly string[]): string {
  const quote = (key: string): string =>
    JSON.stringify(key).replaceAll(INVISIBLE, (mark) => {
      const code = mark.codePointAt(0) as number;
      return code > 0xffff ? `\\U${toHex(code, 8)}` : `\\u${toHex(code, 4)}`;
    });
  return ["spec:", "  distribution: Range", "  splitKeys:", ...splitKeys.map((key) => `    - ${quote(key)}`), ""].join(
    "\n",
  );
}

/** Formats JSON, and escapes invisible characters. JSON.stringify alone leaves most of them unescaped. */
export function formatVisibleJson(value: object): string {
  return JSON.stringify(value, null, 2).replaceAll(INVISIBLE, (mark) =>
    mark.replaceAll(/[\s\S]/g, (unit) => `\\u${toHex(unit.charCodeAt(0), 4)}`),
  );
}

function toHex(code: number, digits: number): string {
  return code.toString(16).padStart(digits, "0");
}
