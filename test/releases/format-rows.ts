/** The table of docs/formats/README.md, as a map from a format's version (`binlog 1`) to the release that first wrote it. */
export function readFormatRows(page: string): ReadonlyMap<string, string> {
  const rows = [...page.matchAll(/^\| ([\w-]+) \| (\d+) \| ([^|]+) \|/gm)];
  return new Map(rows.map(([, name, version, first = ""]) => [`${name} ${version}`, first]));
}
