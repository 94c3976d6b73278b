/**
 * Parses the table in docs/formats/README.md. Maps each format version, such as `binlog 1`, to the release that first wrote it.
 */
export function readFormatRows(page: string): ReadonlyMap<string, string> {
  const rows = [...page.matchAll(/^\| ([\w-]+) \| (\d+) \| ([^|]+) \|/gm)];
  return new Map(rows.map(([, name, version, first = ""]) => [`${name} ${version}`, first]));
}
