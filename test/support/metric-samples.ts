/** Parses the Prometheus text format that `/metrics` returns. */

/**
 * Returns the value of each series, keyed by its text, such as `pika_table_keys{table="a"}`.
 * @throws Error if a line is malformed, or a series occurs twice.
 */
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
