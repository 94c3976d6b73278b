/** Split keys as text to copy. They come from users' keys, so whatever a terminal or a page would not show is escaped. Pure. */

/** Controls, marks that change the direction of text, and whatever looks like a space or like nothing. */
const INVISIBLE = /(?![ \n])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;

/** A part of a PikaTable. Each key is quoted, so YAML 1.1 and 1.2 both read it as that string. */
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

/** JSON.stringify leaves most invisible characters as they are. */
export function formatVisibleJson(value: object): string {
  return JSON.stringify(value, null, 2).replaceAll(INVISIBLE, (mark) =>
    mark.replaceAll(/[\s\S]/g, (unit) => `\\u${toHex(unit.charCodeAt(0), 4)}`),
  );
}

function toHex(code: number, digits: number): string {
  return code.toString(16).padStart(digits, "0");
}
