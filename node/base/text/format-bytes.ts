/** Formats byte sizes for display. Pure. It has no imports, because it is also bundled into the console's web page. */

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** `940 B`, `12.3 MiB`, `4 GiB`: binary units, as in Kubernetes' quantities, and at most three digits. */
export function formatBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 999.5 && unit < UNITS.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${unit === 0 || value >= 99.95 ? Math.round(value) : Number(value.toFixed(1))} ${UNITS[unit]}`;
}
