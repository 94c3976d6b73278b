/** Reads the text of `/metrics`. */

/** Each series as it is written, such as `pika_table_keys{table="a"}`, with its value. @throws where a line is malformed or repeated. */
export function parseSamples(text: string): Map<string, number> {
  const samples = new Map<string, number>();
  for (const line of text.split("\n")) {
    if (line === "" || line.startsWith("#")) continue;
    const [, series, value] = /^(\w+(?:\{.*\})?) (\S+)$/.exec(line) ?? [];
    if (series === undefined || samples.has(series)) throw new Error(`a malformed or repeated sample: ${line}`);
    samples.set(series, Number(value));
  }
  return samples;
}
